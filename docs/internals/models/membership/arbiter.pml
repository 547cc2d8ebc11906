/*
 * The choice of the survivors when the links of one member are bad.
 *
 * A suspicion between that member and any other begins and ends at any time, in each direction. The model follows one member, `me`,
 * which reads any mixture of old and new rows, and checks each proposal that it may make.
 *
 *   Blame     A healthy member is left out only after the wait, and only if `me` has seen trouble on just one link, whose two ends
 *             it cannot tell apart. If the bad member is the usual leader, no healthy member is left out at all.
 *   Progress  If the suspicions stay, are mutual, and the wait is over, some member proposes a view.
 *
 * Weaker rules: NO_WAIT, KEEP_LEADER, LEADER_FIRST, NO_MEMORY, TIE_BY_RANK, DROP_BOTH, WAIT_FOR_EVER.
 */
#ifndef N
#define N 3
#endif
#define ALL ((1 << N) - 1)
#define has(set, i) (((set) >> (i)) & 1)
#define count(set) (has(set, 0) + has(set, 1) + has(set, 2) + has(set, 3) + has(set, 4))
#define isMajority(set) (2 * count(set) > N)
#define quarrel(i, j) (has(suspects[i], j) || has(suspects[j], i))

byte bad, me;
byte suspects[N];
/* The members that `me` has seen in a quarrel with the bad member. */
byte opponents;
bool isOverdue;

hidden byte i, j, leader, heard, rest, next, survivors, proposer, proposals;
hidden byte isDisputed, fits, isMutual;
hidden int blame, leastBlame;

inline remember(member) {
    for (i : 0 .. N - 1) {
        if
        :: has(suspects[i], bad) && !has(suspects[member], i) || has(suspects[bad], i) && !has(suspects[member], bad) ->
            opponents = opponents | (1 << i)
        :: else
        fi
    }
}

inline findLeader() {
    leader = N;
    for (i : 0 .. N - 1) {
        if
        :: has(heard, i) && isMajority(ALL & ~suspects[i]) ->
            if
            :: leader == N -> leader = i
#ifndef KEEP_LEADER
            :: leader < N && isOverdue && count(suspects[i]) < count(suspects[leader]) -> leader = i
#endif
            :: else
            fi
        :: else
        fi
    }
}

/* Takes the followers in the order of their blame, and passes over each that quarrels with one that was taken. */
inline choose(member) {
    rest = heard;
    do
    :: rest == 0 -> break
    :: else ->
        leastBlame = 1000;
        for (i : 0 .. N - 1) {
#ifdef TIE_BY_RANK
            blame = i;
#else
            blame = (i == 0 -> N : i);
#endif
#ifndef NO_MEMORY
            blame = blame + 10 * (i == bad -> count(opponents) : has(opponents, i));
#endif
#ifdef LEADER_FIRST
            blame = (i == member -> -1 : blame);
#endif
            if
            :: has(rest, i) && blame < leastBlame -> leastBlame = blame; next = i
            :: else
            fi
        }
        rest = rest & ~(1 << next);
        fits = true;
        for (i : 0 .. N - 1) { fits = fits && !(has(survivors, i) && quarrel(i, next)) }
        survivors = survivors | (fits << next)
    od
}

/* Sets `survivors` to the proposal of a member, or to 0 if it makes none. */
inline propose(member) {
    heard = ALL & ~suspects[member];
    findLeader();
    isDisputed = false;
    for (i : 0 .. N - 1) { isDisputed = isDisputed || has(heard, i) && suspects[i] != suspects[member] }
#if defined(NO_WAIT)
    isDisputed = false;
#elif !defined(WAIT_FOR_EVER)
    isDisputed = isDisputed && !isOverdue;
#endif
    survivors = 0;
    if
    :: leader == member && !isDisputed -> choose(member)
    :: else
    fi;
#ifndef DROP_BOTH
    survivors = (!has(survivors, member) && heard != ALL -> 0 : survivors);
#endif
    survivors = (isMajority(survivors) -> survivors : 0)
}

inline check() {
    remember(me);
    propose(me);
    assert(survivors == 0 || (survivors | (1 << bad)) == ALL || isOverdue && count(opponents) == 1 && bad != 0);
    isMutual = true;
    for (j : 0 .. N - 1) { isMutual = isMutual && has(suspects[j], bad) == has(suspects[bad], j) }
    proposals = 0;
    for (proposer : 0 .. N - 1) {
        propose(proposer);
        proposals = proposals + (survivors != 0)
    }
    assert(!isMutual || !isOverdue || proposals > 0)
}

active proctype cluster() {
    byte other;
    select(bad : 0 .. N - 1);
    select(me : 0 .. N - 1);
    do
    :: atomic {
        select(other : 0 .. N - 1);
        if
        :: other != bad -> suspects[other] = suspects[other] ^ (1 << bad)
        :: other != bad -> suspects[bad] = suspects[bad] ^ (1 << other)
        :: isOverdue = !isOverdue
        fi;
        d_step { other = 0; check() }
    }
    od
}
