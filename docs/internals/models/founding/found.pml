/*
 * Founding a cluster through any majority of its seeds: the rules of docs/internals/founding.md.
 *
 * Nodes 0 to 2 are seeds, node 3 is none, and none has a directory. Any seed gathers, and any node ends at any step. A cluster is
 * known by its gatherer's proposal. It lives while it has a member: whether that hears a majority now is of no help, since it may
 * later. Views are left to the membership: a cluster that has begun admits and excludes anybody.
 *
 * Time goes in rounds. The one assumption: a round ends only when each member has called the seeds. A node that has
 * accepted a proposal counts as a member here.
 *
 * Asked: `isAlone` (no two clusters that have begun have members), and `isLive` (from any state, any majority of the seeds that
 * is left to itself founds a cluster by these rules, or is admitted to one that serves).
 * README.md lists the cases, and the definitions that take out a rule.
 */
#define TRIES 2
#define SEEDS 7
#define BIT(n) (1 << (n))
#define HAS(set, n) ((set) >> (n) & 1)
#define COUNT(set) (HAS(set, 0) + HAS(set, 1) + HAS(set, 2) + HAS(set, 3))
#define MOST(some, set) (2 * COUNT((some) & (set)) > COUNT(set))
#ifdef MINORITY
#define ENOUGH(set) (((set) & SEEDS) != 0)
#else
#define ENOUGH(set) MOST(set, SEEDS)
#endif
#ifdef SHORT_WAIT
#define WAIT 1
#else
#define WAIT 2
#endif

/* `view` has names, `members` the running processes that have accepted it, and `invited` those that may still do so. */
typedef Cluster { byte view, members, invited, installed, gatherer; bool hasBegun, isAbandoned }
Cluster cluster[TRIES];
byte tries;
/* The ends of rounds that a seed must still see without a call. */
byte quiet[4];
/* The members that have not called in this round. */
byte owing;
hidden byte c, n, living, some, idle, isAlone, isLive;

#define MEMBERS (cluster[0].members | cluster[1].members)
#define IS_FREE(n) (!HAS(MEMBERS, n) && quiet[n] == 0)
#define FREE (IS_FREE(0) | IS_FREE(1) << 1 | IS_FREE(2) << 2 | IS_FREE(3) << 3)
#ifdef FIRST_SEED
#define GATHERERS 1
#else
#define GATHERERS SEEDS
#endif

/* A seed that listens anew drops its proposals. */
inline listen(who) {
    quiet[who] = (HAS(SEEDS, who) -> WAIT : 0);
    for (c : 0 .. TRIES - 1) { cluster[c].invited = cluster[c].invited & ~BIT(who) }
    skip
}

inline enter(k, who) {
    cluster[k].members = cluster[k].members | BIT(who); owing = owing | BIT(who);
#ifndef INSTALL_TWICE
    listen(who);
#endif
    cluster[k].invited = cluster[k].invited & ~BIT(who); quiet[who] = 0
}

inline quit(who) {
    owing = owing & ~BIT(who);
    for (c : 0 .. TRIES - 1) {
        cluster[c].members = cluster[c].members & ~BIT(who);
        if
        :: cluster[c].members == 0 && cluster[c].invited == 0 -> cluster[c].view = 0; cluster[c].installed = 0; cluster[c].hasBegun = false;
           cluster[c].gatherer = 0; cluster[c].isAbandoned = false
        :: else
        fi
    }
    skip
}

inline propose(these) {
    d_step {
        tries < TRIES && (these & ~FREE) == 0 && (these & GATHERERS) && ENOUGH(these) -> printf("nodes %d are ready for cluster %d\n", these, tries);
        cluster[tries].view = these; cluster[tries].invited = these;
        n = (HAS(these, 0) -> 0 : (HAS(these, 1) -> 1 : 2)); cluster[tries].gatherer = n;
#ifndef SILENT_GATHERER
        enter(tries, n); cluster[tries].installed = BIT(n);
#endif
        tries++ }
}

#ifdef MAJORITY_CALLS
#define CALLS MOST(own.members, own.view)
#elif defined(BEGUN_CALLS)
#define CALLS own.hasBegun
#elif defined(NO_CALLS)
#define CALLS false
#else
#define CALLS true
#endif
#ifdef NOT_IN_VIEW
#define IS_CALLED(seed) (!HAS(own.view, seed))
#else
#define IS_CALLED(seed) true
#endif

active [4 * TRIES] proctype Node() {
#define me (_pid % 4)
#define mine (_pid / 4)
#define own cluster[mine]
    do
    :: d_step { HAS(own.invited, me) -> printf("%d accepts cluster %d\n", me, mine); enter(mine, me); own.installed = own.installed | BIT(me) }
    /* The news that a node has accepted may be old. */
    :: d_step {
        me == own.gatherer && HAS(own.members, me) && !own.hasBegun &&
#ifdef BEGIN_EARLY
            MOST(own.installed, own.view) ->
#else
            own.installed == own.view ->
#endif
        printf("cluster %d begins\n", mine); own.hasBegun = true }
    :: d_step {
        own.hasBegun && MOST(own.members, own.view) && !HAS(MEMBERS, me) -> printf("%d joins cluster %d\n", me, mine);
        own.view = own.view | BIT(me); enter(mine, me) }
    :: d_step {
        own.hasBegun && MOST(own.members, own.view) && HAS(own.view & ~own.members, me) -> printf("cluster %d excludes %d\n", mine, me);
        own.view = own.view & ~BIT(me); own.invited = own.invited & ~BIT(me) }
    /* The gatherer gives up, and tells the others. They need not listen again. */
    :: d_step {
        HAS(own.members, me) && !own.hasBegun && (me == own.gatherer || own.isAbandoned) -> printf("%d gives up cluster %d\n", me, mine);
        own.isAbandoned = true; quit(me) }
#ifndef STAY
    :: d_step {
        HAS(own.members, me) -> printf("%d ends or leaves, and starts again\n", me);
#ifdef LISTEN_ONCE
        quit(me) }
#else
        listen(me); quit(me) }
#endif
    /* A member that leaves in good order, or is dead on a shared host, is not counted. */
    :: d_step {
        own.hasBegun && MOST(own.members, own.view) && HAS(own.members, me) && own.members != BIT(me) -> printf("%d leaves in good order\n", me);
        own.view = own.view & ~BIT(me); listen(me); quit(me) }
#endif
    /* A call keeps a seed from accepting a proposal, unless that is the proposal of the caller. */
    :: d_step {
        HAS(own.members & owing, me) -> owing = owing & ~BIT(me);
#ifndef CUT
        for (n : 0 .. 2) {
            if
            :: CALLS && IS_CALLED(n) && !HAS(own.members | own.invited, n) -> printf("%d calls %d\n", me, n); listen(n)
            :: else
            fi
        }
#endif
        skip }
    od
}

active proctype World() {
    do
    :: propose(1) :: propose(2) :: propose(3) :: propose(5) :: propose(6) :: propose(7) :: propose(11) :: propose(13) :: propose(14) :: propose(15)
    :: d_step {
        owing == 0 -> printf("a round ends\n"); owing = MEMBERS;
        for (n : 0 .. 2) { quiet[n] = (quiet[n] > 0 -> quiet[n] - 1 : 0) }
        skip }
    :: d_step {
        living = 0;
        for (c : 0 .. TRIES - 1) { living = living + (cluster[c].hasBegun && cluster[c].members != 0) }
        isAlone = living < 2; assert(isAlone);
        /* Only the nodes in `some` run. Their calls keep the seeds from founding until the callers give way. */
        for (some : 1 .. 15) {
            idle = some; isLive = !MOST(some, SEEDS);
            for (c : 0 .. TRIES - 1) {
                isLive = isLive || cluster[c].hasBegun && MOST(cluster[c].members & some, cluster[c].view);
#ifdef NO_GIVING_WAY
                n = cluster[c].view & some & ~cluster[c].members;
                idle = (2 * COUNT(n) >= COUNT(cluster[c].view) -> idle : idle & ~cluster[c].members)
#endif
            }
            isLive = isLive || idle == some && (idle & GATHERERS);
            assert(isLive)
        }
        skip }
    od
}
