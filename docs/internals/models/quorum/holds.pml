/*
 * The end of a hold and of a lease, in time: the rules of docs/internals/membership.md and docs/internals/founding.md.
 *
 * Voter 0 holds a lock, and reads under a lease. Its heartbeats and their echoes are delayed or lost at will. The other voters may
 * decide a view without the holder, or leave their view and found a cluster. Time passes in ticks, and the holder's clock may miss
 * one tick. An age counts ticks, up to the greatest value that matters.
 *
 * Asked: `isExclusive` (the lock passes on only after the holder's closure was cancelled), `isFresh` (a new cluster begins only
 * after the lease has ended), and `isKept` (a holder keeps its lock while a majority answers each of its heartbeats).
 * README.md lists the definitions that take out a rule.
 */
#define N 3
#define HOLD 3
#define LEASE 2
#ifdef NO_GRACE
#define GRACE 0
#elif defined(NO_MARGIN)
#define GRACE HOLD
#else
#define GRACE (HOLD + 1)
#endif
#ifdef NO_WAIT_OUT
#define WAIT_OUT 0
#else
#define WAIT_OUT (HOLD + 1)
#endif
#ifdef NO_LEASE_WAIT
#define LEASE_WAIT 0
#else
#define LEASE_WAIT (LEASE + 1)
#endif
#define BIT(n) (1 << (n))
#define HAS(set, n) ((set) >> (n) & 1)
#define COUNT(set) (HAS(set, 0) + HAS(set, 1) + HAS(set, 2))
#define IS_MAJORITY(set) (2 * COUNT(set) > N)
#define OLDER(age, limit) ((age) < (limit) -> (age) + 1 : (limit))

/* The voters that have wedged, that have accepted a view without the holder, and that have left their view. */
byte wedged, accepted, gone;
/* The age of the heartbeat in flight, and the other voters that have echoed it: at all, with a confirmation, and with a grant. */
byte beatAge, answering, confirming, granting;
/* The ages of the last heartbeats that have renewed the hold and the lease, by the holder's clock. */
byte holdAge, leaseAge;
bool isRunning = true, hasMissedTick;
/* True if a majority has answered a heartbeat of this tick, and one of each earlier tick. */
bool isAnswered, wasAlwaysAnswered = true;

mtype = { inView, excluded, gathered, founded };
mtype stage = inView;
byte stageAge;
hidden byte isExclusive, isFresh, isKept;

#ifdef CONFIRM_ACCEPTED
#define CONFIRMS(n) true
#elif defined(SILENT_WEDGE)
#define CONFIRMS(n) (!HAS(wedged, n))
#else
#define CONFIRMS(n) (!HAS(accepted, n))
#endif

#ifdef COUNT_ITSELF
#define CONFIRMED (confirming | 1)
#else
#define CONFIRMED (confirming | CONFIRMS(0))
#endif

#ifdef ONE_CONFIRMATION
#define IS_CONFIRMED (CONFIRMED != 0)
#elif defined(ALL_CONFIRM)
#define IS_CONFIRMED (COUNT(CONFIRMED) == N)
#else
#define IS_CONFIRMED IS_MAJORITY(CONFIRMED)
#endif

inline passLockOn() { printf("the lock passes on\n"); isExclusive = !isRunning; assert(isExclusive) }

inline tick() {
    printf("a tick passes\n");
    stageAge = (stage == inView -> 0 : OLDER(stageAge, HOLD + 1));
    wasAlwaysAnswered = wasAlwaysAnswered && isAnswered; isAnswered = false
}

active [N] proctype Voter() {
#define me _pid
    do
    :: d_step {
        me != 0 && !HAS(gone, me) -> printf("%d echoes the heartbeat\n", me);
        answering = answering | !HAS(accepted, me) << me;
        confirming = confirming | CONFIRMS(me) << me;
        granting = granting | !HAS(wedged, me) << me }
    :: d_step { !HAS(wedged, me) -> printf("%d wedges\n", me); wedged = wedged | BIT(me) }
    :: d_step { HAS(wedged & ~gone, me) -> printf("%d accepts a view without the holder\n", me); accepted = accepted | BIT(me) }
    /* A later ballot can have another value only if no majority has accepted this value. */
    :: d_step {
        HAS(accepted & ~gone, me) && !IS_MAJORITY(accepted) -> printf("%d accepts a view with the holder\n", me);
        accepted = accepted & ~BIT(me) }
    :: d_step {
        me != 0 && !HAS(gone, me) -> printf("%d crashes, or gives way\n", me); gone = gone | BIT(me); wedged = wedged | BIT(me) }
    od
}

active proctype World() {
    do
    /* A new heartbeat takes the place of the last one, whose further echoes are lost. */
    :: d_step { printf("the holder sends a heartbeat\n"); beatAge = 0; answering = 0; confirming = 0; granting = 0 }
    :: d_step {
        printf("the echoes arrive\n");
#ifdef FROM_ECHO
        holdAge = (IS_CONFIRMED -> 0 : holdAge);
#else
        holdAge = (IS_CONFIRMED && beatAge < holdAge -> beatAge : holdAge);
#endif
        leaseAge = (COUNT(granting) == N - 1 && beatAge < leaseAge -> beatAge : leaseAge);
        isAnswered = isAnswered || beatAge == 0 && IS_MAJORITY(answering | !HAS(accepted, 0)) }
    /* The thread that watches the holds wakes with the holder's clock. */
    :: d_step {
        tick(); beatAge = OLDER(beatAge, HOLD); holdAge = OLDER(holdAge, HOLD); leaseAge = OLDER(leaseAge, LEASE);
        if
        :: isRunning && holdAge == HOLD -> printf("the holder gives up\n"); isKept = !wasAlwaysAnswered; assert(isKept); isRunning = false
        :: else
        fi }
    :: d_step { !hasMissedTick -> tick(); hasMissedTick = true }
    :: d_step { isRunning -> printf("the closure ends\n"); isRunning = false }
    /* The other members free the locks of a member that has left or died without any wait. */
    :: d_step {
#ifndef LEAVE_EARLY
        !isRunning ->
#endif
        printf("the holder leaves, or looks dead\n"); passLockOn() }
    :: d_step { stage == inView && IS_MAJORITY(accepted) -> printf("a view without the holder begins\n"); stage = excluded }
    :: d_step { stage == excluded && stageAge >= GRACE -> passLockOn() }
    :: d_step { stage == inView && IS_MAJORITY(gone) -> printf("a majority searches\n"); stage = gathered }
    :: d_step {
        stage == gathered && stageAge >= LEASE_WAIT -> printf("a new cluster begins\n");
        isFresh = leaseAge == LEASE; assert(isFresh); stage = founded; stageAge = 0 }
    :: d_step { stage == founded && stageAge >= WAIT_OUT -> passLockOn() }
    od
}
