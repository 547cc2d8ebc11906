/*
 * One sequence number of docs/internals/byzantine.md, with three honest parties and a liar who leads every view.
 *
 * A signed vote can reach any party at any time, so the model has no messages: a party may act on all votes that exist. The liar has
 * signed every vote, and so adds one to each count. Asked: no two batches are decided.
 *
 *   TWO_LIARS       Two of the four parties lie.
 *   PREPARE_TWICE   A party prepares a second batch in one view.
 *   SMALL_PREPARE   Two prepares let a party commit.
 *   SMALL_COMMIT    Two commits decide a batch.
 *   FORGET_PREPARED A view change omits the prepared batch.
 *   SMALL_NEW_VIEW  Two view changes begin a view.
 *   LOWEST_PREPARED A new view requires the batch that was prepared in the lowest view.
 *   VOTE_BEHIND     A party commits in a view that it has left.
 */
#ifdef TWO_LIARS
#define HONEST 2
#else
#define HONEST 3
#endif
#ifndef VIEWS
#define VIEWS 3
#endif
#define LIARS (4 - HONEST)

#ifdef SMALL_PREPARE
#define PREPARES 2
#else
#define PREPARES 3
#endif
#ifdef SMALL_COMMIT
#define COMMITS 2
#else
#define COMMITS 3
#endif
#ifdef SMALL_NEW_VIEW
#define CHANGES 2
#else
#define CHANGES 3
#endif

/* A batch is 0 or 1. A certificate is 1 + 2 * view + batch, and 0 stands for none. */
#define slot(view, batch) (2 * (view) + (batch))
#define viewOf(certificate) (((certificate) - 1) / 2)
#define batchOf(certificate) (((certificate) - 1) % 2)

byte prepares[2 * VIEWS], commits[2 * VIEWS];
/* The certificate in each party's view change, plus one; 0 if the party has sent none for that view. */
byte change[HONEST * VIEWS];

/* The certificates that a new view may have as its best: that of any view change which a quorum of them does not outrank. */
#ifdef LOWEST_PREPARED
#define fits(party) (change[HONEST * view + party] > 0 && (change[HONEST * view + party] == 1 || best > 0 && change[HONEST * view + party] > best))
#else
#define fits(party) (change[HONEST * view + party] > 0 && change[HONEST * view + party] <= best + 1)
#endif
#if HONEST == 3
#define fitting (fits(0) + fits(1) + fits(2))
#else
#define fitting (fits(0) + fits(1))
#endif
#define exists(certificate) (certificate == 0 || viewOf(certificate) < view && prepares[certificate - 1] + LIARS >= PREPARES)

inline prepare(batch) {
    prepares[slot(view, batch)]++;
    voted = voted | 1 << batch
}

#ifdef PREPARE_TWICE
#define mayPrepare(batch) ((voted & 1 << batch) == 0)
#else
#define mayPrepare(batch) (voted == 0)
#endif

#define isDecided(batch) (commits[slot(0, batch)] + LIARS >= COMMITS || commits[slot(1, batch)] + LIARS >= COMMITS || \
    commits[slot(VIEWS - 1, batch)] + LIARS >= COMMITS)

active [HONEST] proctype Party() {
    byte view, voted, prepared, best, batch;
    bool hasCommitted;
end:
    do
    :: atomic {
        select (batch : 0 .. 1);
        select (best : 0 .. 2 * view);
        if
        :: mayPrepare(batch) && exists(best) && (view == 0 || fitting + LIARS >= CHANGES) && (best == 0 || batchOf(best) == batch) ->
            prepare(batch)
        :: !hasCommitted && (voted & 1 << batch) && prepares[slot(view, batch)] + LIARS >= PREPARES ->
            prepared = 1 + slot(view, batch);
            hasCommitted = true;
            commits[slot(view, batch)]++;
            assert(!isDecided(0) || !isDecided(1))
#ifdef VOTE_BEHIND
        :: view > 0 && !hasCommitted && prepares[slot(view - 1, batch)] + LIARS >= PREPARES && change[HONEST * view + _pid] == 1 ->
            hasCommitted = true;
            commits[slot(view - 1, batch)]++;
            assert(!isDecided(0) || !isDecided(1))
#endif
        :: view + 1 < VIEWS ->
            view++;
            voted = 0;
            hasCommitted = false;
#ifdef FORGET_PREPARED
            change[HONEST * view + _pid] = 1
#else
            change[HONEST * view + _pid] = 1 + prepared
#endif
        :: skip
        fi;
        batch = 0;
        best = 0
    }
    od
}
