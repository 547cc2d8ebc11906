/*
 * One slot moves twice among three shards, while a task, another group and queries use it. docs/internals/shards.md has the rules.
 *
 * A shard is a replicated group, so each of its updates is one step, which no failure of a member undoes or repeats. A link is an
 * outbox: it delivers its messages once and in order. A batch of the task runs once at the shard to which it was sent.
 *
 * The slot has two entries, which travel in two parts. Each update adds 1 to both. The task pipelines the calls 0 and 1, and the
 * other group leaves call 2.
 *
 * The model asserts that every update and query sees all earlier updates, that the task's calls run in their order, that no call
 * runs twice, and that at rest every call has run and the slot is whole at the shard that the map names.
 *
 * Each of these definitions takes one rule out:
 *   OWN_EARLY      the target serves the slot from the first part on
 *   READ_LEAVING   the source answers queries until the move is complete
 *   WRITE_LEAVING  the source runs updates until it sends the last part
 *   OVERLAP        the map orders the next move before the last one is complete
 *   LEARN_EARLY    the task believes news of the owner while it has calls without an outcome
 *   OVERTAKE       calls that were redirected go behind the calls that have waited in their lane
 *   RESEND         the task sends an unanswered batch to another shard
 *   DROP_STRAY     a shard drops the call of another group for a slot that it has given away
 */
#define SHARDS 3
#define MAP SHARDS      /* as a sender, also the other group */
#define MOVES 2
#define NOBODY 255
#define route(from, to) ((from) * (SHARDS + 1) + (to))

mtype = { ORDER, FIRST_PART, LAST_PART, RECEIPT, VISIT, COMPLETE };
chan link[(SHARDS + 1) * (SHARDS + 1)] = [5] of { mtype, byte };
byte travelling;

/* The shards. Shard 0 is the first owner, to which all point. */
byte pointer[SHARDS], first[SHARDS], second[SHARDS];
bool isArriving[SHARDS];
byte receiptsAwaited[SHARDS];
chan queue[SHARDS] = [4] of { byte };

/* The map. */
byte owner, target, ordered, completed;

/* The task. Each shard has a lane of waiting calls, and at most one batch on its way. */
chan lane[SHARDS] = [3] of { byte };
chan batch[SHARDS] = [3] of { byte };
chan redirected[SHARDS] = [3] of { byte };
byte hint[SHARDS];
byte believed, submitted;

bool hasLeftCall;
byte truth, runs[3];
hidden byte call, other;
hidden mtype kind;

inline send(from, to, what, value) { assert(nfull(link[route(from, to)])); link[route(from, to)] ! what, value; travelling++ }

inline pour(source, sink) { do :: nempty(source) -> source ? other; sink ! other :: empty(source) -> break od; skip }

#define owns(s) (pointer[s] == s)
#if defined(OWN_EARLY)
#define mayRun(s) owns(s)
#elif defined(WRITE_LEAVING)
#define mayRun(s) (owns(s) && !isArriving[s] || receiptsAwaited[s] == 2)
#else
#define mayRun(s) (owns(s) && !isArriving[s])
#endif

inline execute(s, c) {
    assert(first[s] == truth && second[s] == truth && runs[c] == 0 && (c != 1 || runs[0] == 1));
    first[s]++; second[s]++; truth++; runs[c]++
}

inline receive(s, sender) {
    if
    :: kind == ORDER ->
        assert(owns(s) && !isArriving[s]);
        pointer[s] = call; receiptsAwaited[s] = 2; send(s, call, FIRST_PART, first[s])
    :: kind == FIRST_PART -> pointer[s] = s; isArriving[s] = true; first[s] = call; second[s] = NOBODY; send(s, sender, RECEIPT, 0)
    :: kind == LAST_PART ->
        isArriving[s] = false; second[s] = call; send(s, sender, RECEIPT, 0);
        do :: nempty(queue[s]) -> queue[s] ? call; execute(s, call) :: empty(queue[s]) -> break od; skip
    :: kind == RECEIPT ->
        receiptsAwaited[s]--;
        if :: receiptsAwaited[s] == 1 -> send(s, sender, LAST_PART, second[s]) :: else -> send(s, MAP, COMPLETE, sender) fi
    :: kind == VISIT ->
        if
        :: mayRun(s) -> execute(s, call)
        :: !mayRun(s) && owns(s) -> queue[s] ! call
#ifdef DROP_STRAY
        :: else
#else
        :: else -> send(s, pointer[s], VISIT, call)
#endif
        fi
    :: kind == COMPLETE -> owner = call; completed++
    fi
}

active [(SHARDS + 1) * (SHARDS + 1)] proctype Link() {
end:
    do
    :: d_step { nempty(link[_pid]) -> link[_pid] ? kind, call; travelling--; receive((_pid % (SHARDS + 1)), (_pid / (SHARDS + 1))) }
    od
}

#define me (_pid - (SHARDS + 1) * (SHARDS + 1))
#ifdef LEARN_EARLY
#define mayLearn true
#else
#define mayLearn (runs[0] + runs[1] == submitted)
#endif
#ifdef OVERLAP
#define mayOrder true
#else
#define mayOrder (completed == ordered)
#endif

active [SHARDS] proctype Shard() {
end:
    do
    :: d_step { nempty(lane[me]) && empty(batch[me]) && empty(redirected[me]) -> pour(lane[me], batch[me]) }
    :: d_step {     /* the batch runs */
        nempty(batch[me]) ->
        do
        :: nempty(batch[me]) ->
            batch[me] ? call;
            if
            :: mayRun(me) -> execute(me, call)
            :: !mayRun(me) && owns(me) -> queue[me] ! call
            :: else -> redirected[me] ! call; hint[me] = pointer[me]
            fi
        :: empty(batch[me]) -> break
        od;
        skip }
    :: d_step {     /* the task hears that the slot has moved */
        nempty(redirected[me]) -> believed = hint[me]; hint[me] = 0;
#ifdef OVERTAKE
        pour(lane[me], lane[believed]); pour(redirected[me], lane[believed])
#else
        pour(redirected[me], lane[believed]); pour(lane[me], lane[believed])
#endif
        }
#ifdef RESEND
    :: d_step { nempty(batch[me]) && owner != me && empty(lane[owner]) -> batch[me] ? <call>; lane[owner] ! call }
#endif
    :: d_step { mayLearn && believed != me -> believed = me }    /* from a query or the map, of any age */
    :: d_step { mayRun(me) -> assert(first[me] == truth && second[me] == truth) }
#ifdef READ_LEAVING
    :: d_step { receiptsAwaited[me] > 0 -> assert(second[me] == truth) }
#endif
    :: d_step { !hasLeftCall -> hasLeftCall = true; send(MAP, me, VISIT, 2) }
    :: d_step { ordered < MOVES && mayOrder && target != me -> send(MAP, target, ORDER, me); target = me; ordered++ }
    od
}

#define isIdle(s) (len(lane[s]) + len(batch[s]) + len(redirected[s]) == 0)

active proctype World() {
end:
    do
    :: d_step { submitted < 2 -> lane[believed] ! submitted; submitted++ }
    :: d_step {
        travelling == 0 && isIdle(0) && isIdle(1) && isIdle(2) ->
        assert(completed == ordered && owns(owner) && owns(0) + owns(1) + owns(2) == 1 && !isArriving[owner]);
        assert(runs[0] + runs[1] == submitted && runs[2] == hasLeftCall) }
    od
}
