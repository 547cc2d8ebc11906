/*
 * Contained execution on one host: one member, the canary, runs each update before the others.
 *
 * Updates 1 to UPDATES are stable from the start. Any of them may be bad: it ends each process that runs it. Members
 * also die of other causes, and may be left out though they live. How a view is decided is in ballots.pml and
 * deaths.pml: here it is one step of any members that have wedged and are more than half of the live ones.
 *
 * Taken out by
 *   NO_CANARY      every member runs stable updates
 *   TELL_EARLY     the canary answers callers without a look whether a member has wedged
 *   LOOK_LATE      a member that has wedged still follows the canary
 *   FINAL_FIRST    a member reads how far the canary got before it says that it has wedged
 *   OWN_FINAL      a member reports only the updates that it has run itself
 *   RUN_THE_REST   updates that the canary has not run are run by all as they install the next view
 *   BEGIN_LATE     the canary begins an update though a member has wedged
 *   NEVER_SKIP     the update at which the canary died is run again
 */
#ifndef UPDATES
#define UPDATES 3
#endif
#ifndef CHANGES
#define CHANGES 2
#endif
#ifndef CRASHES
#define CRASHES 1
#endif
#define N 3
#define VIEWS (CHANGES + 1)
#define has(set, j) (((set) >> (j)) & 1)
#define one(j) (1 << (j))
#define size(set) (((set) & 1) + (((set) >> 1) & 1) + (((set) >> 2) & 1))
#define max(x, y) ((x) > (y) -> (x) : (y))
#define canary(v) (has(members[v], 0) -> 0 : (has(members[v], 1) -> 1 : 2))

byte members[VIEWS];            /* 0: not decided yet */
byte trim[VIEWS];               /* everything up to here has been run, or skipped, when the view begins */
byte wedged[VIEWS];
byte running[VIEWS];            /* the update that the canary is at; 0 for none */
byte survived[VIEWS];           /* how far the canary says that it got */
byte final[VIEWS * N];          /* how far the canary had got, as each member found it when it wedged */
bool isBroken[VIEWS * N];       /* true if the canary was in the middle of the next update then */
byte view[N], done[N];
byte mayRun[N];                 /* how far each member may run, and answer callers */
byte looked[N];                 /* FINAL_FIRST: the canary's progress, read early */
byte dead, crashes;
byte bad, skipped, told;        /* sets of updates */
byte killed[4];                 /* how many members each update has ended */
byte q, base;                   /* 0 between steps */
bool isSkipping;

#define lives(j) (!has(dead, j))
#define isWedged(j) has(wedged[view[j]], j)
#define isCanary(j) (canary(view[j]) == j)

inline die(j, update) {
    printf("%d dies of update %d\n", j, update);
    dead = dead | one(j); killed[update]++
}

#ifdef NO_CANARY
#define goesFirst(j) true
#else
#define goesFirst(j) isCanary(j)
#endif

#ifdef BEGIN_LATE
#define mayBegin(j) true
#else
#define mayBegin(j) (wedged[view[j]] == 0)
#endif

/* The canary begins an update only when it may tell the result of the last, and no member has wedged. */
inline start(j) { d_step {
    lives(j) && goesFirst(j) && !isWedged(j) && mayBegin(j) && running[view[j]] == 0 && mayRun[j] == done[j] && done[j] < UPDATES ->
    if
    :: isCanary(j) -> running[view[j]] = done[j] + 1
    :: else
    fi;
    printf("%d begins update %d\n", j, done[j] + 1);
    if
    :: has(bad, done[j] + 1) -> die(j, done[j] + 1)
    :: !has(bad, done[j] + 1) && !isCanary(j) -> done[j]++; mayRun[j] = done[j]
    :: else
    fi } }

inline finish(j) { d_step {
    lives(j) && isCanary(j) && running[view[j]] > done[j] ->
    done[j]++; survived[view[j]] = done[j]; running[view[j]] = 0;
    printf("%d has run update %d\n", j, done[j]) } }

#ifdef TELL_EARLY
#define mayTell(j) true
#else
#define mayTell(j) (wedged[view[j]] == 0)
#endif

inline confirm(j) { d_step {
    lives(j) && isCanary(j) && running[view[j]] == 0 && mayRun[j] < done[j] && mayTell(j) ->
    mayRun[j] = done[j]; printf("%d may tell the result of update %d\n", j, done[j]) } }

#ifdef LOOK_LATE
#define mayFollow(j) true
#else
#define mayFollow(j) (wedged[view[j]] == 0)
#endif

inline look(j) { d_step {
    lives(j) && !isCanary(j) && mayFollow(j) && mayRun[j] < survived[view[j]] ->
    mayRun[j] = survived[view[j]]; printf("%d sees that update %d is harmless\n", j, mayRun[j]) } }

inline follow(j) { d_step {
    lives(j) && !isCanary(j) && done[j] < mayRun[j] ->
    assert(!has(bad, done[j] + 1)); done[j]++; printf("%d runs update %d\n", j, done[j]) } }

inline tell(j, update) { d_step {
    lives(j) && done[j] >= update && mayRun[j] >= update && !has(skipped, update) && !has(told, update) ->
    told = told | one(update); printf("%d tells the result of update %d\n", j, update) } }

inline crash(j) { d_step {
    lives(j) && crashes < CRASHES -> crashes++; dead = dead | one(j); printf("%d dies of something else\n", j) } }

#ifdef FINAL_FIRST
#define found(j) looked[j]
inline prepare(j) { d_step {
    lives(j) && !isWedged(j) && looked[j] < survived[view[j]] -> looked[j] = survived[view[j]] } }
#else
#define found(j) survived[view[j]]
#endif

/* A member wedges between two updates. */
inline wedge(j) { d_step {
    lives(j) && !isWedged(j) && view[j] < CHANGES && (!isCanary(j) || running[view[j]] == 0) ->
    wedged[view[j]] = wedged[view[j]] | one(j);
#ifdef OWN_FINAL
    final[view[j] * N + j] = done[j];
#else
    final[view[j] * N + j] = max(done[j], found(j));
#endif
    isBroken[view[j] * N + j] = running[view[j]] == final[view[j] * N + j] + 1;
    printf("%d wedges view %d, in which %d updates are harmless\n", j, view[j], final[view[j] * N + j]) } }

#define finalOf(v, j) (has(q, j) -> final[(v) * N + (j)] : 0)
#define saysBroken(v, j) (has(q, j) && final[(v) * N + (j)] == base && isBroken[(v) * N + (j)])

inline decide(v, set) { d_step {
    members[v] != 0 && members[v + 1] == 0 && (set & ~(members[v] & wedged[v] & ~dead)) == 0 &&
        2 * size(set) > size(members[v] & ~dead) ->
    q = set;
    base = max(finalOf(v, 0), max(finalOf(v, 1), finalOf(v, 2)));
    isSkipping = !has(q, canary(v)) && (saysBroken(v, 0) || saysBroken(v, 1) || saysBroken(v, 2));
#ifdef NEVER_SKIP
    isSkipping = false;
#endif
    printf("view %d has the members %d, and begins behind update %d\n", v + 1, q, base);
    /* No acknowledged update is lost. */
    assert((told >> (base + 1)) == 0);
    /* No member that goes on has run more. */
    assert(!has(q, 0) || done[0] <= base); assert(!has(q, 1) || done[1] <= base); assert(!has(q, 2) || done[2] <= base);
    if
    :: isSkipping -> base++; skipped = skipped | one(base); printf("   update %d is skipped\n", base)
    :: else
    fi;
#ifdef RUN_THE_REST
    base = UPDATES;
#endif
    trim[v + 1] = base; survived[v + 1] = base; members[v + 1] = q;
    q = 0; base = 0; isSkipping = false } }

inline install(j) { d_step {
    lives(j) && view[j] < CHANGES && has(members[view[j] + 1], j) ->
    view[j]++;
    printf("%d installs view %d\n", j, view[j]);
    do
    :: done[j] < trim[view[j]] -> done[j]++; assert(!has(bad & ~skipped, done[j]))
    :: else -> break
    od;
    mayRun[j] = done[j] } }

#define each(j) :: start(j) :: finish(j) :: confirm(j) :: look(j) :: follow(j) :: crash(j) :: wedge(j) :: install(j) \
    :: tell(j, 1) :: tell(j, 2) :: tell(j, 3)
#define change(v) :: decide(v, 1) :: decide(v, 2) :: decide(v, 4) :: decide(v, 3) :: decide(v, 5) :: decide(v, 6) :: decide(v, 7)

active proctype Cluster() {
    atomic {
        members[0] = 7;
        if :: bad = bad | one(1) :: skip fi;
        if :: UPDATES > 1 -> bad = bad | one(2) :: skip fi;
        if :: UPDATES > 2 -> bad = bad | one(3) :: skip fi;
        printf("bad updates: %d\n", bad)
    };
end:
    do
    :: atomic {
        if
        each(0) each(1) each(2)
#ifdef FINAL_FIRST
        :: prepare(0) :: prepare(1) :: prepare(2)
#endif
        change(0)
#if CHANGES > 1
        change(1)
#endif
        fi;
        /* No update ends more than one process. */
        assert(killed[1] < 2 && killed[2] < 2 && killed[3] < 2)
    }
    od
}
