/*
 * The guard, which says which member may be demoted, and the pardon, which says when a demoted node has to be admitted.
 *
 * Nodes die and start at any time, and any member may be called slow or stuck. A view change is one step. GROUP has a bit for each
 * voter of one durable group. As in the code, the guard is part of the complaint, and reads a catalogue that knows of no death
 * before the next view.
 *
 *   Harmless  After a demotion the live members are a quorum of the nodes and of the group, and one of them has the state. If the
 *             member was only slow, the group goes on without waiting for a member that catches up. A group that was
 *             down at the complaint about a stuck member has no such promise, and relies on the pardon.
 *   Serving   If a quorum runs and the cluster has no step left, the group serves. No quarantine or probation has to end for that.
 *
 * Weaker rules: NO_NODES, NO_GROUP, NO_STATE, COUNT_LOADING, KEEP_COMPLAINTS, WITH_OTHERS, NO_PARDON, NO_GROUP_PARDON, PARDON_BY_VIEW.
 */
#ifndef N
#define N 3
#endif
#ifndef GROUP
#define GROUP 7
#endif
#define ALL ((1 << N) - 1)
#define ME (1 << _pid)
#define has(set, i) (((set) >> (i)) & 1)
#define count(set) (has(set, 0) + has(set, 1) + has(set, 2) + has(set, 3) + has(set, 4))
#define isMajority(some, set) (2 * count((some) & (set)) > count(set))
#define isQuorum(some) (isMajority(some, ALL) && isMajority(some, GROUP))

byte running = ALL, view = ALL;
/* The members whose incarnations live. A node that starts again is another incarnation. */
byte live = ALL;
/* The members that have caught up with the group, according to the catalogue. */
byte whole = GROUP;
/* The nodes in quarantine or on probation. */
byte keptOut;
/* The member that a majority calls demotable, as a set. A decision demotes one member, so the model keeps one complaint. */
byte accused;
bool isStuck, wasGroupDown;
hidden byte isHarmless, isServing, isGoal;

#define canDecide isMajority(live, view)

/* The guard: `mayDemote` and `canSpare` in the code. */
#ifdef NO_NODES
#define keepsNodes true
#else
#define keepsNodes isMajority(view & ~ME, ALL)
#endif
#if defined(NO_GROUP)
#define keepsVoters(counted) true
#elif defined(COUNT_LOADING)
#define keepsVoters(counted) isMajority(view & ~ME, GROUP)
#else
#define keepsVoters(counted) isMajority(counted & ~ME, GROUP)
#endif
#ifdef NO_STATE
#define keepsState true
#else
#define keepsState (whole & ~ME)
#endif
#define canSpare(counted) ((view & ME) && keepsNodes && (!(GROUP & ME) || keepsState && keepsVoters(counted)))
/* A group that does not serve with a stuck member must not keep all other groups stuck. It recovers, or it lacks voters. */
#define isGroupDown (whole == 0 || !isMajority(view, GROUP) && (whole & ~ME))

/* The leader demotes a member only if all other members survive. */
#ifdef WITH_OTHERS
#define mayPropose isMajority(live & ~ME, view)
#else
#define mayPropose (live == view && isMajority(view & ~ME, view))
#endif

/* The pardon: `needsMembers` in the code. A node that finds no working view asks no member, and helps to found a cluster. */
#if defined(NO_PARDON)
#define needsMembers false
#elif defined(NO_GROUP_PARDON)
#define needsMembers (!isMajority(view, ALL))
#else
#define needsMembers (!isQuorum(view))
#endif
#ifdef PARDON_BY_VIEW
#define founders (running & ~keptOut)
#else
#define founders running
#endif

#define mayExclude (canDecide && live != view)
#define mayJoin(some) (canDecide && (some & running & ~view & (needsMembers -> ALL : ~keptOut)))
#define mayCatchUp(some) (live == view && (some & GROUP & view & ~whole))
#define mayFound (!canDecide && isMajority(founders, ALL))

inline install(members) {
    view = members;
    live = view;
#ifndef KEEP_COMPLAINTS
    accused = 0;
    isStuck = false;
    wasGroupDown = false;
#endif
    whole = whole & view;
    keptOut = keptOut & ~view
}

active [N] proctype node() {
    do
    :: d_step { canSpare(whole) && !needsMembers -> accused = ME; isStuck = false; wasGroupDown = false }
    :: d_step { canSpare(view) || (view & ME) && keepsNodes && isGroupDown -> accused = ME; isStuck = true; wasGroupDown = isGroupDown }
    :: d_step {
        (accused & view & ME) && mayPropose ->
        printf("%d is demoted\n", _pid);
        live = live & ~ME;
        isHarmless = isMajority(live, ALL) &&
            (!(GROUP & ME) || isStuck && wasGroupDown ||
            (live & whole) && isMajority((isStuck -> live : live & whole), GROUP));
        assert(isHarmless);
        keptOut = keptOut | ME;
        install(live)
    }
    :: d_step { running & ME -> printf("%d dies\n", _pid); running = running & ~ME; live = live & ~ME }
    :: d_step { !(running & ME) -> printf("%d starts\n", _pid); running = running | ME }
    :: d_step { keptOut & ME -> printf("%d passes its probation\n", _pid); keptOut = keptOut & ~ME }
    :: d_step {
        mayJoin(ME) ->
        printf("%d joins\n", _pid);
#ifdef REACH
        isGoal = keptOut & ME;
        assert(isGoal == 0);
#endif
        install(live | ME)
    }
    :: d_step { mayCatchUp(ME) -> printf("%d catches up\n", _pid); whole = whole | ME }
    od
}

active proctype cluster() {
    do
    :: d_step { mayExclude -> printf("the dead members are left out\n"); install(live) }
    :: d_step { mayFound -> printf("a cluster is founded\n"); whole = 0; install(founders); keptOut = 0 }
    :: d_step {
        !mayExclude && !mayJoin(ALL) && !mayCatchUp(ALL) && !mayFound && isQuorum(running) ->
        isServing = live == view && isMajority(view, ALL) && isMajority(whole, GROUP);
        assert(isServing)
    }
    od
}
