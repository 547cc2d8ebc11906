/*
 * A durable group whose holders stay a majority of its voters: docs/internals/recovery.md. Optional definitions vary the sizes and the
 * rules: see README.md.
 *
 * Each term has a catalogue of its own, and all may run at once. So a crash is a catalogue or a node that takes no more steps, and
 * a holder that keeps running beside a later cluster is included. Each step is one durable write. A term has two entries: its
 * first view, and an update. In every state one more recovery is tried with every subset of the directories.
 */
#ifndef N
#define N 3
#endif
#ifndef TERMS
#define TERMS 1
#endif
#ifndef SETS
#define SETS 2
#endif
#define BIT(n) (1 << (n))
#define HAS(set, n) ((set) >> (n) & 1)
#define COUNT(set) (HAS(set, 0) + HAS(set, 1) + HAS(set, 2) + HAS(set, 3))
#define WITHIN(part, whole) (((part) & ~(whole)) == 0)
#define MOST(some, set) (2 * COUNT((some) & (set)) > COUNT(set))
/* A log has a bit for each entry, so the greater number is the better log. */
#define VIEW(t) BIT(2 * (t))
#define UPDATE(t) BIT(2 * (t) + 1)
#define UPDATES 170
#define FIRST(log) ((log) & -(log))
#define PREFIX(part, log) ((part) == (log) || WITHIN(part, log) && FIRST((log) & ~(part)) > (part))

/* The sets, in the order in which they were proposed. */
typedef Set { byte term, holders, voters }
Set set[SETS + 1];
byte count;
#define THIN(k) (COUNT(set[k].holders) + COUNT(set[k].voters) / 2 <= COUNT(set[k].voters))

/* A vote is its last set and all its sets. `safe` has the entries with a later write behind them: their loss is noticed. */
typedef Directory { byte term, last, sets, log, mark, safe }
Directory disk[N];
#define own disk[me]
byte damaged;
bool hadDamage, hadLoss;

#define RECOVERING 0
#define CATCHING_UP 1
#define VOTING 2
#define ESTABLISHED 3
/* `voted`, `written` and `marked` are what the holders have announced, which stays when they crash. */
typedef Catalogue { byte stage, last, sets, log, voted, written, marked }
Catalogue cat[TERMS + 1];
#define group cat[t]
#define HOLDERS set[group.last].holders

byte ran;
#ifdef OLD
Directory copy;
byte copies;
#define assign(to, from) to.term = from.term; to.last = from.last; to.sets = from.sets; to.log = from.log; to.mark = from.mark
#define MAY_RETURN (copies < 2)
#else
#define MAY_RETURN false
#endif
hidden byte i, k, some, last, sets, best, need, isMet, isOneHistory, isKept, isLive, hasCopy;

#ifdef SILENT
#define seal(n) disk[n].safe = (n == 0 && !hadLoss -> disk[n].log : 0)
#else
#define seal(n) skip
#endif
#ifdef NO_MARK
#define NEEDS_MARK false
#else
#define NEEDS_MARK THIN(group.last)
#endif
#define IS_COMMITTED (group.stage == ESTABLISHED && WITHIN(HOLDERS, group.written))

/* Rule 1: an entry runs when all holders have it, and under a thin set when all have marked it. */
inline answer(t) {
    if
    :: IS_COMMITTED && (!NEEDS_MARK || WITHIN(HOLDERS, group.marked)) ->
        printf("term %d answers log %d\n", t, group.log);
#ifndef OLD
        isOneHistory = PREFIX(ran, group.log) || PREFIX(group.log, ran); assert(isOneHistory);
#endif
        ran = ran | group.log;
#ifdef REACH
        assert(!(ran == 15 && set[1].term == 0 && set[1].holders == 3 && disk[2].log == 15 && disk[1].term == 0))
#endif
    :: else
    fi
}

/* Rule 3: sets `isMet` if the offers of `some` suffice, and `best` to their best log. */
inline weigh() {
    last = 0; sets = 255; best = 0; isMet = true;
    for (i : 0 .. N - 1) {
        k = disk[i].last;
        if
        :: HAS(some, i) && k == last -> sets = sets & disk[i].sets
        :: HAS(some, i) && k != last && (set[k].term > set[last].term || set[k].term == set[last].term && k > last) ->
            last = k; sets = disk[i].sets
        :: else
        fi;
        best = (HAS(some, i) && disk[i].log > best -> disk[i].log : best)
    }
    for (k : 0 .. count) {
        if
#ifdef LAST_SET_ONLY
        :: k == last ->
#else
        :: HAS(sets, k) ->
#endif
#ifdef HOLDER_MAJORITY
            isMet = isMet && MOST(some, set[k].holders);
#elif !defined(NO_MAJORITY)
            isMet = isMet && MOST(some, set[k].voters);
#endif
#ifdef TWO_LOGS
            need = (WITHIN(set[k].holders, some) -> 1 : 2);
#elif defined(ONE_LOG)
            need = 1;
#else
            need = (THIN(k) || WITHIN(set[k].holders, some) -> 1 : 2);
#endif
            i = set[k].holders & some & ~damaged;
            isMet = isMet && COUNT(i) >= need
        :: else
        fi
    }
    skip
}

/* Rule 4: no marked entry is cut. */
#ifdef CUT_MARKED
#define MAY_CUT(n, to) true
#elif defined(NEVER_CUT)
#define MAY_CUT(n, to) WITHIN(disk[n].log, to)
#else
#define MAY_CUT(n, to) WITHIN(disk[n].mark, to)
#endif

#ifdef WITNESS
#define DATA 3
#else
#define DATA 15
#endif
#if defined(WITNESS) || defined(SHRINK) || defined(NO_FLOOR)
#define FLOOR(h, v) true
#else
#define FLOOR(h, v) MOST(h, v)
#endif
#define IS_WHOLE(n) (disk[n].term == t && WITHIN(group.log % VIEW(t), disk[n].log) && WITHIN(disk[n].log, group.log))
#define IS_BEHIND(n) (disk[n].term < t)
#define IS_GONE(n) (disk[n].term > k)
#define THOSE(test) (test(0) | test(1) << 1 | test(2) << 2 | (N > 3 && test(N - 1)) << 3)

/* A directory rests between its promise and the choice of the log, so these are one step. A term without directories is dropped. */
inline promise(t, who) {
    for (i : 0 .. N - 1) { if :: HAS(who, i) -> disk[i].term = t; seal(i) :: else fi }
#if !defined(BREAK_PROMISE) && !defined(FORGETS)
    for (k : 0 .. TERMS) {
        if
        :: THOSE(IS_GONE) == BIT(N) - 1 && !MAY_RETURN ->
            cat[k].stage = CATCHING_UP; cat[k].last = 0; cat[k].sets = 0; cat[k].log = 0; cat[k].voted = 0; cat[k].written = 0;
            cat[k].marked = 0
        :: else
        fi
    }
#endif
    skip
}

/* Rule 2. */
inline propose(t, chosen, among) {
    d_step {
        group.stage != RECOVERING && count < SETS && WITHIN(chosen, among & DATA) && FLOOR(chosen, among) && WITHIN(chosen, THOSE(IS_WHOLE)) &&
            (group.stage == CATCHING_UP || chosen != HOLDERS || among != set[group.last].voters) ->
        printf("term %d proposes holders %d of voters %d\n", t, chosen, among);
        count++; set[count].term = t; set[count].holders = chosen; set[count].voters = among;
        group.last = count; group.sets = group.sets | BIT(count);
        group.stage = VOTING; group.voted = 0; group.written = 0; group.marked = 0
    }
}

/* One process for each term and each of the 7 or 15 subsets of the directories. */
active [(TERMS + 1) * (8 * N - 17)] proctype Cluster() provided (ran) {
#define t (_pid % (TERMS + 1))
#define these (_pid / (TERMS + 1) + 1)
    do
    :: d_step {
        t > 0 && group.stage == RECOVERING && WITHIN(these, THOSE(IS_BEHIND)) -> some = these; weigh();
        if
        :: isMet -> printf("term %d recovers log %d with %d\n", t, best, some);
            group.stage = CATCHING_UP; group.last = last; group.sets = sets; group.log = best | VIEW(t);
            promise(t, some)
        :: else
        fi }
#ifdef SHRINK
    :: propose(t, these, these)
#else
    :: propose(t, these, set[group.last].voters)
#endif
#ifdef CHANGE
    :: propose(t, these, CHANGE)
#endif
    :: d_step {
        these == 1 && group.stage == ESTABLISHED && !(group.log & UPDATE(t)) -> printf("term %d orders an update\n", t);
        group.log = group.log | UPDATE(t); group.written = 0; group.marked = 0 }
    od
#undef t
}

active [(TERMS + 1) * N] proctype Host() provided (ran) {
#define t (_pid % (TERMS + 1))
#define me (_pid / (TERMS + 1) % N)
#ifdef BREAK_PROMISE
#define IS_HOST (own.term >= t && group.stage != RECOVERING)
#else
#define IS_HOST (own.term == t && group.stage != RECOVERING)
#endif
    do
    :: d_step { own.term < t && group.stage != RECOVERING -> printf("%d comes late to term %d\n", me, t); promise(t, BIT(me)) }
    :: d_step {
        IS_HOST && HAS(DATA, me) && own.log != group.log && (WITHIN(own.log, group.log) || MAY_CUT(me, group.log)) ->
        if
        :: WITHIN(own.log, group.log) -> own.log = own.log | FIRST(group.log & ~own.log)
        :: else -> own.log = own.log & group.log; own.mark = own.mark & own.log; seal(me)
        fi;
        printf("%d has log %d\n", me, own.log);
        if
        :: group.stage == ESTABLISHED && HAS(HOLDERS, me) && own.log == group.log -> group.written = group.written | BIT(me); answer(t)
        :: else
        fi }
    :: d_step {
        IS_HOST && IS_COMMITTED && NEEDS_MARK && HAS(HOLDERS & ~group.marked, me) && own.log == group.log ->
        printf("%d marks log %d\n", me, own.log);
        own.mark = own.log; seal(me); group.marked = group.marked | BIT(me); answer(t) }
    /* A holder votes behind all entries. The same write records later that the set is established. */
    :: d_step {
        IS_HOST && group.stage >= VOTING && (own.last != group.last || own.sets != group.sets) &&
            (!HAS(HOLDERS, me) || own.log == group.log) ->
        printf("%d records sets %d\n", me, group.sets);
        own.last = group.last; own.sets = group.sets; seal(me);
        damaged = damaged & ~(HOLDERS & BIT(me));
        if
        :: group.stage == VOTING ->
            group.voted = group.voted | BIT(me); isMet = WITHIN(HOLDERS, group.voted);
#ifndef NO_FORMER_VOTES
            for (k : 0 .. count) { isMet = isMet && !(HAS(group.sets, k) && MOST(~group.voted, set[k].voters)) }
#endif
            if
            :: isMet -> printf("term %d establishes holders %d\n", t, HOLDERS);
                group.stage = ESTABLISHED; group.sets = BIT(group.last); group.voted = 0; group.written = HOLDERS; answer(t)
            :: else
            fi
        :: else
        fi }
    od
#undef t
#undef me
}

inline lose(me, entry) { own.log = own.log % BIT(entry); own.mark = own.mark & own.log; own.safe = own.safe & own.log }
inline damage(me, entry) {
    d_step {
        !hadDamage && HAS(own.log, entry) -> lose(me, entry); hadDamage = true; printf("%d is damaged: log %d\n", me, own.log);
#ifndef DAMAGED_COUNTS
        damaged = BIT(me)
#endif
    }
}
inline tear(entry) {
    d_step {
        !hadLoss && HAS(disk[0].log & ~disk[0].safe, entry) -> lose(0, entry); hadLoss = true; disk[0].safe = 0;
        printf("0 loses its last batch: log %d\n", disk[0].log) }
}

/* The directories are alike, so the faults strike fixed ones. */
active proctype World() {
    d_step {
        set[0].holders = 7 & DATA; set[0].voters = 7; ran = VIEW(0);
        for (i : 0 .. N - 1) { disk[i].sets = 1; disk[i].log = HAS(7 & DATA, i) }
        seal(0);
        cat[0].stage = ESTABLISHED; cat[0].sets = 1; cat[0].log = ran
    }
    do
#ifdef SILENT
    :: tear(1) :: tear(2) :: tear(3) :: tear(4) :: tear(5)
#endif
#ifdef DAMAGE
    :: damage(1, 1) :: damage(1, 2) :: damage(1, 3) :: damage(1, 4) :: damage(1, 5)
#endif
#ifdef FORGETS
    :: d_step { printf("the witness restarts\n"); disk[2].term = 0; disk[2].last = 0; disk[2].sets = 1 }
#endif
#ifdef OLD
    :: d_step { copies == 0 -> printf("0 is copied\n"); assign(copy, disk[0]); copies = 1 }
    :: d_step { copies == 1 -> printf("0 is put back\n"); assign(disk[0], copy); copies = 2;
        copy.term = 0; copy.last = 0; copy.sets = 0; copy.log = 0; copy.mark = 0 }
    :: d_step { hasCopy = WITHIN(ran & UPDATES, disk[0].log | disk[1].log | disk[2].log); assert(hasCopy) }
#else
    :: d_step {
        for (some : 1 .. BIT(N) - 1) {
            weigh();
            isKept = !isMet || PREFIX(ran, best);
            if :: !isKept -> printf("%d recover log %d, and %d was answered\n", some, best, ran) :: else fi;
            assert(isKept);
#if !defined(SHRINK) && !defined(WITNESS) || defined(ANY_MAJORITY)
            /* A majority of the first voters and of the new ones; of the new ones alone once their holders know of the change. */
            need = MOST(some & ~damaged, 7);
#ifdef CHANGE
            k = set[count].voters == CHANGE && set[count].term == TERMS;
            for (i : 0 .. N - 1) { k = k && (!HAS(set[count].holders, i) || disk[i].sets == BIT(count)) }
            need = (need || k) && MOST(some & ~damaged, CHANGE);
#endif
            isLive = isMet;
            for (i : 0 .. N - 1) { isLive = isLive && (!HAS(some, i) || hadLoss || MAY_CUT(i, best)) }
            isLive = isLive || !need;
            if :: !isLive -> printf("the intact majority %d cannot serve\n", some) :: else fi;
            assert(isLive);
#endif
        }
        skip }
#endif
    od
}
