/*
 * The voters of a cluster of several hosts, through changes, crashes and foundings: the rules of docs/internals/membership.md.
 *
 * Nodes 0 to 2 are the seeds, and node 3 is a further node. The model has no time, so the nodes outside the cluster may found the
 * next cluster at any step, as they may behind a partition. The decision on a view is one step, which ballots.pml justifies.
 *
 * Asked: `isAlone` (at a founding, the previous cluster has no majority). A cluster without a majority decides no view, and so
 * never regains a majority. The model therefore keeps only the latest cluster, and the number of foundings has no limit.
 * README.md lists the cases, and the definitions that take out a rule.
 */
#ifndef CHANGES
#define CHANGES 2
#endif
#define N 4
#define SEEDS 7
#define BIT(n) (1 << (n))
#define HAS(set, n) ((set) >> (n) & 1)
#define COUNT(set) (HAS(set, 0) + HAS(set, 1) + HAS(set, 2) + HAS(set, 3))
#define MOST(some, set) (2 * COUNT((some) & (set)) > COUNT(set))

/* Each roster that was ever proposed, in that order. Two clusters may give the same number to different rosters. */
byte nodesOf[4] = SEEDS, numberOf[4], proposals;

/* A value of `Voters` has a bit for each of its rosters, and above those bits the index of the established roster. */
#define ONLY(r) (BIT(r) | (r) << 4)
#define ESTABLISHED(value) ((value) >> 4)
#define PROPOSED(value) ((value) & 15 & ~BIT(ESTABLISHED(value)))
#define CARRIES(some, value, r) (!HAS(value, r) || MOST(some, nodesOf[r]))
#define IS_MAJORITY(some, value) \
    (CARRIES(some, value, 0) && CARRIES(some, value, 1) && CARRIES(some, value, 2) && CARRIES(some, value, 3))

/* The voters of the latest view, and its members whose incarnations still run. */
byte voters = 1, members = SEEDS;
/* The voters in the data directory of each node. */
byte disk[N] = 1;
#ifdef COUNT_MEMBERS
byte view = SEEDS;
#endif
#ifdef REACH
bool wasFoundedInChange;
#endif
hidden byte n, r, merged, greatest, isAlone, isGoal;

#ifdef COUNT_MEMBERS
#define HAS_MAJORITY MOST(members, view)
#elif defined(NEW_SET_DECIDES)
#define HAS_MAJORITY IS_MAJORITY(members, (PROPOSED(voters) -> PROPOSED(voters) : voters))
#else
#define HAS_MAJORITY IS_MAJORITY(members, voters)
#endif

#define RECORDED ((disk[0] == voters) | (disk[1] == voters) << 1 | (disk[2] == voters) << 2 | (disk[3] == voters) << 3)
#ifdef ESTABLISH_EARLY
#define IS_RECORDED true
#elif defined(NEW_SET_RECORDS)
#define IS_RECORDED IS_MAJORITY(RECORDED, PROPOSED(voters))
#else
#define IS_RECORDED IS_MAJORITY(RECORDED, voters)
#endif

#define IS_NOT_AFTER(r, latest) (!HAS(voters, r) || numberOf[r] <= numberOf[latest])
#define IS_LATEST(r) (HAS(PROPOSED(voters), r) && IS_NOT_AFTER(1, r) && IS_NOT_AFTER(2, r) && IS_NOT_AFTER(3, r))

/* Adds a proposed roster to a value. */
inline propose(value, nodes) {
    greatest = 0;
    for (r : 0 .. CHANGES) { greatest = (HAS(value, r) && numberOf[r] > greatest -> numberOf[r] : greatest) }
    proposals++; nodesOf[proposals] = nodes; numberOf[proposals] = greatest + 1;
    value = value | BIT(proposals)
}

inline establish(latest) {
    d_step {
        IS_LATEST(latest) && HAS_MAJORITY && IS_RECORDED -> printf("a view establishes the voters %d\n", nodesOf[latest]);
        voters = ONLY(latest);
#ifdef REACH
        isGoal = wasFoundedInChange; assert(!isGoal)
#endif
    }
}

#ifdef JUMP
/* The new voters are this node and all later nodes. */
#define WANTED (16 - BIT(me))
#define IS_TRIED true
#else
/* An operator gives this node a vote, or takes its vote away. The seeds are alike, so the first change tries only one seed. */
#define WANTED (nodesOf[ESTABLISHED(voters)] ^ BIT(me))
#define IS_TRIED (proposals > 0 || me >= 2)
#endif
#define MAY_CHANGE (proposals < CHANGES && IS_TRIED && !PROPOSED(voters) && MOST(members, WANTED))

active [N] proctype Node() {
#define me _pid
    do
    :: d_step { HAS(members, me) && disk[me] != voters -> printf("%d records the voters\n", me); disk[me] = voters }
    :: d_step { HAS(members, me) -> printf("%d crashes, leaves, or is excluded\n", me); members = members & ~BIT(me) }
#ifdef NO_DIRECTORY
    :: d_step { !HAS(members, me) -> printf("%d starts without its directory\n", me); disk[me] = ONLY(0) }
#endif
    :: d_step {
        !HAS(members, me) && HAS_MAJORITY -> printf("a view admits %d\n", me); members = members | BIT(me);
#ifdef COUNT_MEMBERS
        view = members
#endif
    }
    :: d_step { MAY_CHANGE && HAS_MAJORITY -> propose(voters, WANTED); printf("a view proposes the voters %d\n", nodesOf[proposals]) }
    od
}

/* A founder that has not restarted may have the latest voters in its memory, before they are on its disk. */
#define RECORD(n) (n == first && remembers -> voters : disk[n])
#define AGE(n) numberOf[ESTABLISHED(RECORD(n))]

/* `Voters.merging`, for the founders `these`. Of two equally new records, either may come first. */
inline merge(these) {
    merged = RECORD(first);
    for (n : 0 .. N - 1) { merged = (HAS(these, n) && AGE(n) > numberOf[ESTABLISHED(merged)] -> RECORD(n) : merged) }
#ifndef ONE_RECORD
    for (n : 0 .. N - 1) {
        for (r : 0 .. CHANGES) {
            merged = merged | (HAS(these, n) && HAS(RECORD(n), r) && numberOf[r] >= numberOf[ESTABLISHED(merged)]) << r
        }
    }
#endif
#ifdef IGNORE_PROPOSED
    merged = ONLY(ESTABLISHED(merged));
#elif defined(LATEST_ONLY)
    for (r : 0 .. CHANGES) { merged = (HAS(merged, r) && numberOf[r] > numberOf[ESTABLISHED(merged)] -> ONLY(r) : merged) }
#elif defined(COUNT_SEEDS)
    merged = ONLY(0);
#endif
    skip
}

inline found(these) {
    d_step {
        HAS(these, first) && (these & members) == 0 -> merge(these);
        if
        :: IS_MAJORITY(these, merged) ->
            printf("the nodes %d found a cluster with the rosters %d\n", these, merged & 15);
            isAlone = !HAS_MAJORITY; assert(isAlone);
            voters = merged; members = these;
#ifdef COUNT_MEMBERS
            view = these;
#endif
#ifdef REACH
            wasFoundedInChange = PROPOSED(merged) != 0;
#endif
        :: else
        fi;
        first = 0; remembers = false }
}

active proctype World() {
    byte first;
    bool remembers;
    do
    :: establish(1) :: establish(2) :: establish(3)
    :: atomic {
        if
        :: !HAS(members, 0) -> first = 0
        :: !HAS(members, 1) -> first = 1
        :: !HAS(members, 2) -> first = 2
        :: !HAS(members, 3) -> first = 3
        fi;
        if
        :: disk[first] != voters -> remembers = true
        :: skip
        fi;
        if
        :: found(1) :: found(2) :: found(3) :: found(4) :: found(5) :: found(6) :: found(7) :: found(8)
        :: found(9) :: found(10) :: found(11) :: found(12) :: found(13) :: found(14) :: found(15)
        fi }
    od
}
