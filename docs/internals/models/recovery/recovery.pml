/*
 * A durable group on three directories, through changes of its holders, crashes and recoveries: docs/internals/recovery.md. Optional
 * definitions vary the sizes and the rules: see README.md.
 */
#ifndef TERMS
#define TERMS 1
#endif
#ifndef PROPOSALS
#define PROPOSALS 1
#endif
#ifndef CLUSTERS
#define CLUSTERS 1
#endif

/* A set of directories has a bit for each. */
#define ALL 7
#define BIT(n) (1 << (n))
#define HAS(set, n) ((set) >> (n) & 1)
#define COUNT(set) (HAS(set, 0) + HAS(set, 1) + HAS(set, 2))
#define WITHIN(part, whole) (((part) & ~(whole)) == 0)
#define IS_MAJORITY(some, set) (2 * COUNT((some) & (set)) > COUNT(set))
#define THOSE(test) (test(0) | test(1) << 1 | test(2) << 2)

/* A log has two bits for each term: its first view, and an update. So the greater number has the later `LogPosition`. */
#define VIEW(term) BIT(2 * (term))
#define UPDATE(term) BIT(2 * (term) + 1)
#define LENGTH(log) (COUNT(log) + COUNT((log) >> 3) + COUNT((log) >> 6))
#define FIRST(log) ((log) & -(log))
#define IS_PREFIX(part, log) ((part) == (log) || WITHIN(part, log) && FIRST((log) & ~(part)) > (part))

/* `last` is the last holder set, and `id` its term and number. `earlier` has a bit for each set before it. */
typedef Vote { byte term, id, last, earlier }
#define ID(term) (8 * (term))

/* `listed` has the entries that the manifest names. Their loss is always noticed. */
typedef Directory { Vote vote; byte log, listed }
Directory disk[3];
byte damaged;

#define DOWN 0
#define RECOVERING 1
#define CATCHING_UP 2
#define VOTING 3
#define ESTABLISHED 4

typedef Catalogue {
    byte stage;
    Vote vote;
    /* The stable entries. */
    byte log;
    /* The directories that have offered, or are holders, and whose processes have not ended since. */
    byte present;
    byte voters
}
Catalogue catalogue[CLUSTERS];
#define group catalogue[cluster]
#define own disk[me]
#define rival catalogue[CLUSTERS - 1 - cluster]
#define IS_HOST(n) (disk[n].vote.term == group.vote.term && (CLUSTERS == 1 || !HAS(rival.present, n)))

/* The longest log that a replica has run. */
byte ran;
byte proposals;
bool hadDamage, hadLoss;
hidden byte i, set, some, entries, isMet, isGoal;

inline merge(into, other) {
    into.term = (other.term > into.term -> other.term : into.term);
    if
    :: other.id > into.id || other.id == into.id && other.earlier == 0 ->
        into.id = other.id; into.last = other.last; into.earlier = other.earlier
    :: else
    fi
}

inline writeManifest() {
#ifdef SILENT
    own.listed = (hadLoss -> 0 : own.log)
#else
    skip
#endif
}

inline endProcess() {
    for (i : 0 .. CLUSTERS - 1) { catalogue[i].present = catalogue[i].present & ~BIT(me) }
    skip
}

/* The goals of `REACH`: an update has run in every term. */
#define RECOVERED (ran == VIEW(TERMS + 1) - 1)
#define WITHOUT_ONE (RECOVERED && disk[2].vote.term == 0)
#define ALONE (RECOVERED && COUNT(group.vote.last) == 1)
#define REPAIRED (RECOVERED && hadDamage && damaged == 0 && group.vote.last == ALL)

/* Rule 1: `DurableReplica.take`. Entries run as early as they may. */
#ifdef RUN_UNESTABLISHED
#define MAY_RUN (group.stage >= VOTING)
#else
#define MAY_RUN (group.stage == ESTABLISHED)
#endif
#define HAS_ALL(n) WITHIN(group.log, disk[n].log)
#ifdef RUN_EARLY
#define IS_PERSISTED (group.present & THOSE(HAS_ALL))
#else
#define IS_PERSISTED WITHIN(group.vote.last, group.present & THOSE(HAS_ALL))
#endif

inline runCommitted() {
    if
    :: MAY_RUN && IS_PERSISTED ->
        for (i : 0 .. 2) {
            entries = disk[i].log;
            if
            :: HAS(group.present, i) && !IS_PREFIX(entries, ran) ->
                printf("%d runs log %d\n", i, entries);
                assert(IS_PREFIX(ran, entries));
                ran = entries
            :: else
            fi
        }
#ifdef REACH
        isGoal = REACH;
        assert(isGoal == false);
#endif
        skip
    :: else
    fi
}

/* Rule 2: `DurableEntry.enter`. */
#ifdef KEEP_VOID
#define IS_CUT(n) true
#else
#define IS_CUT(n) WITHIN(disk[n].log, group.log)
#endif
#define IS_WHOLE(n) (IS_HOST(n) && WITHIN(group.log % VIEW(group.vote.term), disk[n].log) && IS_CUT(n))

/* The directories are alike, so the first proposal names the lowest ones. */
#define MAY_PROPOSE(set) (proposals < PROPOSALS && (proposals > 0 || (set & set + 1) == 0))

inline propose(holders) {
    d_step {
        group.stage >= CATCHING_UP && MAY_PROPOSE(holders) && WITHIN(holders, THOSE(IS_WHOLE)) &&
            (group.stage == CATCHING_UP || holders != group.vote.last) ->
        printf("term %d proposes set %d\n", group.vote.term, holders);
        proposals++;
#ifdef FORGET_EARLY
        group.vote.earlier = 0;
#endif
        group.vote.earlier = group.vote.earlier | BIT(group.vote.last);
        group.vote.id = (group.stage == CATCHING_UP -> ID(group.vote.term) : group.vote.id + 1);
        group.vote.last = holders;
        group.stage = VOTING; group.present = holders; group.voters = 0
    }
}

/* `DurableEntry.awaitedVoters`. */
inline establish() {
    isMet = WITHIN(group.vote.last, group.voters);
#ifndef NO_FORMER_VOTES
    for (set : 1 .. ALL) { isMet = isMet && !(HAS(group.vote.earlier, set) && IS_MAJORITY(~group.voters, set)) }
#endif
    if
    :: isMet ->
        printf("term %d establishes set %d\n", group.vote.term, group.vote.last);
        group.stage = ESTABLISHED; group.vote.earlier = 0; group.voters = 0;
        runCommitted()
    :: else
    fi
}

/* Rule 3: `DurableEntry.recover`. */
inline recover(next) {
    group.stage = RECOVERING; group.vote.term = next; group.log = 0; group.present = 0; group.voters = 0
}

/* All processes of the cluster end. */
inline crash() {
    printf("cluster %d crashes\n", cluster);
    recover(0);
    group.stage = DOWN; group.vote.id = 0; group.vote.last = 0; group.vote.earlier = 0
}

/* `DurableEntry.awaitedLogs`. */
#ifdef LAST_SET_ONLY
#define COUNTS(set) (set == offered.last)
#elif defined(EARLIER_SETS_ONLY)
#define COUNTS(set) (set == offered.last && offered.earlier == 0 || HAS(offered.earlier, set))
#else
#define COUNTS(set) (set == offered.last || HAS(offered.earlier, set))
#endif
#ifdef ONE_LOG
#define NEEDED(set) 1
#else
#define NEEDED(set) (WITHIN(set, some) -> 1 : 2)
#endif
#ifdef NO_MAJORITY
#define IS_ENOUGH(set) (set & some & ~damaged)
#else
#define IS_ENOUGH(set) (IS_MAJORITY(some, set) && COUNT(set & some & ~damaged) >= NEEDED(set))
#endif
#ifdef LONGEST_LOG
#define IS_BETTER(one, other) (LENGTH(one) > LENGTH(other))
#else
#define IS_BETTER(one, other) (one > other)
#endif
hidden Vote offered;

/* Sets `isMet` if the offers of `some` suffice, and `entries` to their best log. A directory rests after its offer. */
inline weighOffers() {
    offered.term = 0; offered.id = 0; entries = 0; isMet = true;
    merge(offered, group.vote);
    for (i : 0 .. 2) {
        if
        :: HAS(some, i) ->
            merge(offered, disk[i].vote);
            entries = (IS_BETTER(disk[i].log, entries) -> disk[i].log : entries)
        :: else
        fi
    }
    for (set : 1 .. ALL) { isMet = isMet && (!COUNTS(set) || IS_ENOUGH(set)) }
    skip
}

/* One more recovery loses nothing, whichever directories come to it. */
inline checkLastRecovery() {
    for (some : 1 .. ALL) {
        weighOffers();
        assert(!isMet || IS_PREFIX(ran, entries));
        /* Only damage can make three directories wait for an operator. */
        assert(isMet || some != ALL || hadDamage)
    }
    skip
}

/* `DurableEntry.chooseLog`. */
inline chooseLog() {
    some = group.present;
    weighOffers();
    if
    :: isMet ->
        printf("term %d chooses log %d\n", group.vote.term, entries);
        /* A recovery that a later term has overtaken may choose less. */
        assert(IS_PREFIX(ran, entries) || ran >= VIEW(group.vote.term + 1));
        /* No term begins twice, which would give two entries the same bit. */
        assert(((disk[0].log | disk[1].log | disk[2].log | rival.log) & VIEW(group.vote.term)) == 0);
        merge(group.vote, offered);
        group.stage = CATCHING_UP; group.log = entries | VIEW(group.vote.term); group.present = 0
    :: else
    fi
}

proctype Cluster(byte cluster) {
end:
    do
    :: d_step { group.stage == ESTABLISHED -> group.log = group.log | UPDATE(group.vote.term) }
    :: d_step { group.stage == VOTING -> establish() }
    :: d_step { group.stage == RECOVERING && group.present -> chooseLog() }
    :: propose(1) :: propose(3) :: propose(ALL)
    :: propose(2) :: propose(4) :: propose(5) :: propose(6)
    /* A cluster forms, its clock raises the term, or the replicas end while other members keep the catalogue. */
    :: d_step { group.vote.term < TERMS -> recover(group.vote.term + 1) }
    :: d_step { group.stage != DOWN -> crash() }
    :: d_step { group.stage == DOWN && rival.stage == DOWN -> checkLastRecovery() }
    od
}

#ifdef SAME_TERM
#define MAY_PROMISE (own.vote.term <= group.vote.term)
#else
#define MAY_PROMISE (own.vote.term < group.vote.term)
#endif
#ifdef BREAK_PROMISE
#define MAY_VOTE true
#else
#define MAY_VOTE (own.vote.term <= group.vote.term)
#endif
#ifdef VOTE_EARLY
#define MAY_VOTE_AS_HOLDER HAS(group.present, me)
#else
#define MAY_VOTE_AS_HOLDER (HAS(group.present, me) && HAS_ALL(me))
#endif
#define MAY_WRITE (group.stage >= CATCHING_UP && IS_HOST(me))

/* The writes of one cluster to one directory. Each step is one durable write. */
proctype Host(byte cluster, me) {
end:
    do
    /* `DurableVoter.offer`. */
    :: d_step {
        group.stage == RECOVERING && MAY_PROMISE ->
        printf("%d promises term %d\n", me, group.vote.term);
        endProcess();
        own.vote.term = group.vote.term; writeManifest();
        group.present = group.present | BIT(me)
    }
    /* `DurableVoter.follow` on a holder. */
    :: d_step {
        group.stage >= VOTING && MAY_VOTE_AS_HOLDER ->
        printf("%d votes as a holder in term %d\n", me, group.vote.term);
        merge(own.vote, group.vote); writeManifest();
        damaged = damaged & ~BIT(me);
        group.voters = (group.stage == VOTING -> group.voters | BIT(me) : 0)
    }
    /* `DurableVoter.follow` on a spare or a late member, and `voteForEnded`. */
    :: d_step {
        (group.stage == CATCHING_UP || group.stage >= VOTING && !HAS(group.vote.last, me)) && MAY_VOTE ->
        printf("%d votes in term %d\n", me, group.vote.term);
        endProcess();
#ifndef UNRECORDED_VOTE
        merge(own.vote, group.vote); writeManifest();
#endif
        group.voters = (group.stage == VOTING -> group.voters | BIT(me) : 0)
    }
    /* Rules 1 and 4: `LogSession.receive` drops the void entries, and `append` adds the next. */
    :: d_step {
        MAY_WRITE && !HAS_ALL(me) ->
        if
#ifndef KEEP_VOID
        :: !WITHIN(own.log, group.log) -> own.log = own.log & group.log; writeManifest()
#endif
        :: else -> own.log = own.log | FIRST(group.log & ~own.log)
        fi;
        printf("%d has log %d\n", me, own.log);
        runCommitted()
    }
    /* A snapshot takes the place of a log that lacks some of its entries. */
    :: d_step {
        MAY_WRITE && !HAS(group.present, me) && WITHIN(ran, group.log) && !WITHIN(ran, own.log) ->
        printf("%d takes snapshot %d\n", me, ran);
        damaged = damaged | (LENGTH(own.log) > LENGTH(ran)) << me;
        own.log = ran; writeManifest()
    }
    od
}

/* Rule 5: a process ends, and its log loses all entries from one on. */
inline lose() {
    endProcess();
    own.log = own.log % BIT(entry); own.listed = own.listed & own.log;
    printf("%d is left with log %d\n", me, own.log)
}

#if defined(DAMAGE) || defined(SILENT)
proctype Fault(byte me, entry) {
end:
    do
#ifdef DAMAGE
    :: d_step {
        !hadDamage && HAS(own.log, entry) ->
        lose();
#ifndef DAMAGED_AS_SHORT
        damaged = damaged | BIT(me);
#endif
        hadDamage = true
    }
#endif
#ifdef SILENT
    /* No rule can save the last batch of a sole holder. */
    :: d_step {
        !hadLoss && HAS(own.log & ~own.listed, entry) && own.vote.last != BIT(me) ->
        lose();
        for (i : 0 .. 2) { disk[i].listed = 0 }
        hadLoss = true
    }
#endif
    od
}
#endif

/* The group runs in term 0, with three holders. */
init {
    byte cluster, me, entry;
    atomic {
        ran = VIEW(0);
        group.stage = ESTABLISHED; group.vote.last = ALL; group.present = ALL; group.log = ran;
        for (me : 0 .. 2) { own.vote.last = ALL; own.log = ran; writeManifest() }
        for (cluster : 0 .. CLUSTERS - 1) {
            run Cluster(cluster);
            for (me : 0 .. 2) { run Host(cluster, me) }
        }
#if defined(DAMAGE) || defined(SILENT)
        for (me : 0 .. 2) {
            for (entry : 1 .. 2 * TERMS + 1) { run Fault(me, entry) }
        }
#endif
    }
}
