/*
 * Contained execution between hosts: the canary, member 0, announces each update and runs it when all members have echoed that.
 *
 * Updates 1 to UPDATES are stable from the start, and one of them may be bad. A step is twice the number of updates that the canary
 * has survived, plus 1 if it has announced the next. Each member sees the steps of the others late, or never. Any members that have
 * wedged decide the trim, in one step; the others go on in the old view. A member that dies of something else is one that stops.
 *
 * Taken out by
 *   RUN_EARLY      the canary runs an update as soon as it has announced it
 *   TELL_EARLY     the canary tells a result as soon as it has one
 *   FOLLOW_EARLY   a member runs an update as soon as it sees that the canary has survived it
 *   ECHO_WEDGED    a member that has wedged still echoes
 *   SKIP_ALWAYS    the announced update is skipped also if the canary takes part in the decision
 */
#define N 3
#define UPDATES 2
#define has(set, j) (((set) >> (j)) & 1)
#define max(x, y) ((x) > (y) -> (x) : (y))
#define min(x, y) ((x) < (y) -> (x) : (y))

byte seen[N * N];               /* the step of each member, as each member sees it */
#define sees(j, other) seen[(j) * N + (other)]
#define step(j) sees(j, j)
#define echoed(j) min(sees(j, 0), min(sees(j, 1), sees(j, 2)))
byte done[N], final[N];
byte wedged, deciders;          /* sets of members */
byte bad, told, trim;           /* updates; 0 for none */
bool hasDied, skips;
#define runs(j) (!has(wedged, j) && (j != 0 || !hasDied))

#ifdef RUN_EARLY
#define announced step(0)
#else
#define announced echoed(0)
#endif
#ifdef TELL_EARLY
#define confirmed step(0)
#else
#define confirmed echoed(0)
#endif
#ifdef FOLLOW_EARLY
#define cleared(j) step(j)
#else
#define cleared(j) echoed(j)
#endif
#ifdef ECHO_WEDGED
#define mayEcho(j) true
#else
#define mayEcho(j) runs(j)
#endif
#ifdef SKIP_ALWAYS
#define maySkip(set) true
#else
#define maySkip(set) (!has(set, 0))
#endif

#define push(from, to) :: sees(to, from) < step(from) -> sees(to, from)++
#define follower(j) \
    :: mayEcho(j) && step(j) < sees(j, 0) -> step(j) = sees(j, 0) \
    :: runs(j) && done[j] < cleared(j) / 2 -> done[j]++; assert(done[j] != bad); told = max(told, done[j]) \
    :: runs(j) -> wedged = wedged | 1 << j; final[j] = step(j)
#define finalIn(set, j) (has(set, j) -> final[j] : 0)
#define greatest(set) max(finalIn(set, 0), max(finalIn(set, 1), finalIn(set, 2)))
#define decide(set) :: deciders == 0 && (wedged & set) == set -> \
    deciders = set; trim = greatest(set) / 2; skips = greatest(set) % 2 == 1 && maySkip(set)
#define isWithinTrim(j) (!has(deciders, j) || done[j] <= trim)

active proctype Cluster() {
    select(bad : 0 .. UPDATES);
end:
    do
    :: atomic {
        if
        :: runs(0) && step(0) == 2 * done[0] && done[0] < UPDATES -> step(0)++
        :: runs(0) && announced > 2 * done[0] && done[0] + 1 == bad -> hasDied = true
        :: runs(0) && announced > 2 * done[0] && done[0] + 1 != bad -> done[0]++; step(0)++
        :: runs(0) && told < confirmed / 2 -> told = confirmed / 2
        :: runs(0) -> wedged = wedged | 1; final[0] = 2 * done[0]
        follower(1) follower(2)
        push(0, 1) push(0, 2) push(1, 0) push(1, 2) push(2, 0) push(2, 1)
        decide(1) decide(2) decide(3) decide(4) decide(5) decide(6) decide(7)
        fi;
        if
        :: deciders != 0 ->
            /* No result that a caller was told is lost, and no member that goes on has run more. */
            assert(told <= trim && isWithinTrim(0) && isWithinTrim(1) && isWithinTrim(2));
            /* The bad update ends no second process. */
            assert(bad == 0 || trim < bad); assert(!hasDied || skips && trim + 1 == bad);
            /* A canary that stays costs no update. */
            assert(!(skips && has(deciders, 0)))
        :: else
        fi
    }
    od
}
