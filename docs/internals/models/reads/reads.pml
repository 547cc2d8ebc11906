/*
 * One member of a durable shard answers reads of one key without a round. docs/internals/reads.md has the rules.
 *
 * The other members are one process, which orders entries, and runs an entry when every holder has reported it on disk. A result may
 * be known from that moment on. Either process may pause between any two steps. membership/lease.pml shows that a lease ends before a
 * view begins without its member, so that is a premise here.
 *
 * The model asserts that a read misses no change of the key that any replica has run, and no earlier write of its own connection. It also
 * asserts that a key stays expired, although each read sees an arbitrary clock.
 *
 * Each of these definitions takes one rule out:
 *   NO_MARKS        no write marks its key
 *   DECLARED_ONLY   a script marks only the keys that it declares
 *   QUIET_MOVE      giving up the key's slot marks nothing
 *   ANY_REPLICA     a replica that is no holder answers
 *   NO_LEASE        a paused or demoted holder answers after its lease
 *   WHILE_WEDGED    a member answers after it has wedged the view
 *   HOLD_EARLY      a replica becomes a holder before it has the earlier entries on disk
 *   EXPIRE_LOCALLY  a read treats a key that is due as absent, without an update
 *   OVERTAKE        a connection reads before its write is answered
 * With REACH, the goal is a read that passes a reported write of another key.
 */
#ifndef ENTRIES
#define ENTRIES 4
#endif

mtype = { WRITE, OTHER_KEY, SCRIPT, MOVE, EXPIRY };
mtype entry[ENTRIES + 1];
byte ordered;            /* the index of the last entry */
byte runByOthers;
byte latest;             /* the last change of the key that any replica has run */
byte ownWrite;           /* the last write of the reader's connection */
byte expired;            /* one more than the version that a read has found expired */

/* The reading member. */
byte reported, applied, version, mark;
bool isHolder = true, hasLease = true, isWedged;
/* The view of the other members. */
bool countsAsHolder = true, isExcluded, hasNextView;

inline append(kind) { ordered++; entry[ordered] = kind }

inline report() {
    reported++;
    if
    :: entry[reported] == OTHER_KEY
#ifdef NO_MARKS
    :: entry[reported] == WRITE
#endif
#ifdef DECLARED_ONLY
    :: entry[reported] == SCRIPT
#endif
#ifdef QUIET_MOVE
    :: entry[reported] == MOVE
#endif
    :: else -> mark = reported
    fi
}

#ifdef ANY_REPLICA
#define HOLDS true
#else
#define HOLDS isHolder
#endif
#ifdef NO_LEASE
#define LEASED true
#else
#define LEASED hasLease
#endif
#ifdef WHILE_WEDGED
#define IN_VIEW true
#else
#define IN_VIEW !isWedged
#endif
#ifdef HOLD_EARLY
#define MAY_VOTE true
#else
#define MAY_VOTE reported == ordered
#endif
#ifdef OVERTAKE
#define HAS_TURN true
#else
#define HAS_TURN ownWrite <= applied
#endif

active proctype others() {
end:
    do
    :: atomic { ordered < ENTRIES -> if :: append(WRITE) :: append(OTHER_KEY) :: append(SCRIPT) :: append(MOVE) fi }
    :: atomic {
           runByOthers < ordered && (runByOthers < reported || !countsAsHolder) ->
           runByOthers++;
           latest = (entry[runByOthers] != OTHER_KEY && runByOthers > latest -> runByOthers : latest)
       }
    :: atomic { !hasLease -> isExcluded = true; countsAsHolder = false }
    /* A view with the member needs its wedge, and may have other holders. */
    :: atomic {
           isWedged && !hasNextView && !isExcluded ->
           hasNextView = true;
           if :: countsAsHolder = false :: MAY_VOTE -> countsAsHolder = true fi
       }
    od
}

active proctype reader() {
    bool isGoal;
end:
    do
    :: atomic { reported < ordered && !isExcluded -> report() }
    :: atomic {
           applied < reported ->
           applied++;
           version = (entry[applied] != OTHER_KEY -> applied : version);
           latest = (version > latest -> version : latest)
       }
    :: hasLease = false
    :: atomic { !isExcluded -> hasLease = true }
    :: isWedged = true
    :: atomic { hasNextView -> hasNextView = false; isWedged = false; isHolder = countsAsHolder }
    :: atomic { ordered < ENTRIES && !isExcluded -> append(WRITE); ownWrite = ordered }
    :: atomic {
           HAS_TURN && HOLDS && LEASED && IN_VIEW && mark <= applied ->
#ifdef REACH
           isGoal = applied < reported;
           assert(isGoal == false);
#endif
           assert(version >= latest && version >= ownWrite);
           if
           :: assert(expired != version + 1)      /* by this clock the key is not due, so the read returns it */
#ifdef EXPIRE_LOCALLY
           :: expired = version + 1
#else
           :: ordered < ENTRIES -> append(EXPIRY); ownWrite = ordered; expired = version + 1
#endif
           fi
       }
    od
}
