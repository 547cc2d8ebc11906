/*
 * Rules 4 to 6 where members of one host die: their rows can still be read, and the dead need not count.
 *
 * One decision of three members. Each has a row with the highest ballot that it has promised, and the last that it has
 * accepted. A ballot decides a value as soon as any member may take it for decided: the counting member has read each
 * row at some time, and leaves out any of the dead whose rows it can read.
 *
 * Member 2 is on another host with -DFAR: then it does not know that the others are dead, nor the other way round.
 *
 * Rules to take out: FORGET_PROMISES (promises of the dead bind), UNREAD (their accepted value is proposed again), and
 * READ_EARLY (their rows are read after it is known that they are dead); with FAR, HEARSAY (only neighbours are left
 * out).
 */

#define MEMBERS 3
#ifndef BALLOTS
#define BALLOTS 4
#endif
#ifndef DEATHS
#define DEATHS 2
#endif

#define contains(set, j) ((set) >> (j) & 1)
#define only(j) (1 << (j))
#define size(set) (contains(set, 0) + contains(set, 1) + contains(set, 2))
#define isMajority(set, leftOut) (2 * size((set) & ~(leftOut)) > MEMBERS - size(leftOut))
#define ownerOf(ballot) (((ballot) - 1) % MEMBERS)

#ifdef FAR
#define neighbours(j) ((j) == 2 -> 4 : 3)
#else
#define neighbours(j) 7
#endif
#ifdef HEARSAY
#define readable(j) 7
#else
#define readable(j) neighbours(j)
#endif

/* The rows. */
byte promised[MEMBERS], accepted[MEMBERS];
byte dead;

/* For each ballot: its value, named by the ballot that first proposed it, and all members that ever accepted it. */
byte value[BALLOTS + 1], acceptors[BALLOTS + 1];

/* Read by the owner of a ballot: promises, the rows of the dead, and the highest ballot that was accepted. */
byte promisers[BALLOTS + 1], buried[BALLOTS + 1], highest[BALLOTS + 1];
#ifdef READ_EARLY
byte readBefore[BALLOTS + 1];
#endif

byte decision;
byte ballot, set;

#define lives(j) (!contains(dead, j))
#define greater(x, y) ((x) > (y) -> (x) : (y))
#define leads(b) (promisers[b] != 0 && value[b] == 0 && lives(ownerOf(b)) && promised[ownerOf(b)] == b)

/* ---- Rule 4: the owner of a ballot gathers promises. */

inline begin(b) {
    d_step {
        lives(ownerOf(b)) && promisers[b] == 0 && promised[ownerOf(b)] < b ->
        promised[ownerOf(b)] = b;
        promisers[b] = only(ownerOf(b));
        highest[b] = accepted[ownerOf(b)];
        printf("%d takes ballot %d\n", ownerOf(b), b)
    }
}

inline promise(j, b) {
    d_step {
        j != ownerOf(b) && lives(j) && promisers[b] != 0 && promised[j] < b ->
        promised[j] = b;
        printf("%d promises ballot %d\n", j, b)
    }
}

inline hear(j, b) {
    d_step {
        j != ownerOf(b) && leads(b) && !contains(promisers[b], j) && promised[j] == b ->
        promisers[b] = promisers[b] | only(j);
        highest[b] = greater(highest[b], accepted[j]);
        printf("%d reads the promise of %d, which has accepted ballot %d\n", ownerOf(b), j, accepted[j])
    }
}

#ifdef READ_EARLY
inline readEarly(j, b) {
    d_step {
        j != ownerOf(b) && leads(b) && lives(j) && !contains(readBefore[b] | promisers[b], j) ->
        readBefore[b] = readBefore[b] | only(j);
        highest[b] = greater(highest[b], accepted[j]);
        printf("%d reads the row of %d, which lives and has accepted ballot %d\n", ownerOf(b), j, accepted[j])
    }
}
#define isReadBefore(j, b) contains(readBefore[b], j)
#else
#define isReadBefore(j, b) false
#endif

/* The owner leaves out a dead member, and reads that member's accepted ballot. */
inline bury(j, b) {
    d_step {
        leads(b) && !lives(j) && !contains(buried[b], j) && contains(readable(ownerOf(b)), j) ->
        buried[b] = buried[b] | only(j);
        if
#ifndef UNREAD
        :: !isReadBefore(j, b) && contains(neighbours(ownerOf(b)), j) -> highest[b] = greater(highest[b], accepted[j])
#endif
        :: else
        fi;
        printf("%d leaves out %d in ballot %d: it has accepted ballot %d\n", ownerOf(b), j, b, accepted[j])
    }
}

/* ---- Rule 5: one value for each ballot, which is that of the highest ballot that was accepted. */

inline propose(b) {
    d_step {
        leads(b) && isMajority(promisers[b], buried[b]) ->
        value[b] = (highest[b] == 0 -> b : value[highest[b]]);
        accepted[ownerOf(b)] = b;
        acceptors[b] = only(ownerOf(b));
        printf("%d proposes the value %d in ballot %d\n", ownerOf(b), value[b], b);
        /* Not needed any more. */
        promisers[b] = 7; buried[b] = 0; highest[b] = 0
    }
}

/* ---- Rule 6: accept, and count. */

inline accept(j, b) {
    d_step {
        j != ownerOf(b) && lives(j) && value[b] != 0 && accepted[j] < b && promised[j] <= b ->
        promised[j] = b;
        accepted[j] = b;
        acceptors[b] = acceptors[b] | only(j);
        printf("%d accepts ballot %d\n", j, b)
    }
}

#ifdef FORGET_PROMISES
#define allows(j) true
#else
#define allows(j) (!contains(set, j) || promised[j] <= ballot)
#endif
#define countsWithout(j) (lives(j) && (set & ~readable(j)) == 0)
#define isDecided \
    (value[ballot] != 0 && (set & ~dead) == 0 && (countsWithout(0) || countsWithout(1) || countsWithout(2)) && \
        allows(0) && allows(1) && allows(2) && isMajority(acceptors[ballot], set))

/* There is never more than one decision, whichever member counts. */
inline count() {
    ballot = 1;
    do
    :: ballot <= BALLOTS ->
        set = 0;
        do
        :: set < 7 && isDecided ->
            if
            :: decision == 0 ->
                decision = value[ballot];
                printf("   the value %d is decided in ballot %d, without the set %d\n", decision, ballot, set)
            :: else -> assert(decision == value[ballot])
            fi;
            set++
        :: set < 7 && !isDecided -> set++
        :: else -> break
        od;
        ballot++
    :: else -> break
    od;
    ballot = 0; set = 0
}

inline die(j) {
    d_step { lives(j) && size(dead) < DEATHS -> dead = dead | only(j); printf("%d dies\n", j) }
}

#ifdef READ_EARLY
#define followed(j, b) promise(j, b) :: hear(j, b) :: bury(j, b) :: accept(j, b) :: readEarly(j, b)
#else
#define followed(j, b) promise(j, b) :: hear(j, b) :: bury(j, b) :: accept(j, b)
#endif
#define taken(b) begin(b) :: propose(b) :: followed(0, b) :: followed(1, b) :: followed(2, b)

active proctype Members() {
end:
    do
    :: atomic {
        if
        :: die(0) :: die(1) :: die(2)
        :: taken(1) :: taken(2)
#if BALLOTS > 2
        :: taken(3)
#endif
#if BALLOTS > 3
        :: taken(4)
#endif
        fi;
        d_step { count() }
    }
    od
}
