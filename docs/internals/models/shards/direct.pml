/*
 * A task pipelines calls for one slot straight into the rings of two shards. Meanwhile the slot moves there and back, transactions
 * borrow it, and views change. docs/internals/shards.md has the rules.
 *
 * A ring delivers in order. A view change sends the undelivered calls again in their order, so the model needs no step for that. If the
 * node loses its replica in the change, the calls in its ring fail and have not run.
 *
 * A routed call stands for a batch: only one is on its way, it needs no generation, and it waits in the shard while the slot is lent.
 *
 * The model asserts that the calls run in their order, that no call runs twice, and that each call ends.
 *
 * Each of these definitions takes one rule out:
 *   ANY_GENERATION  a shard runs a direct call of an earlier generation
 *   SAME_GENERATION a refusal does not end its generation
 *   NO_DRAIN        a call is routed while direct calls are still in flight
 *   OVERTAKE        a direct call may begin while an earlier call is still routed
 */
#define CALLS 4
#define EVENTS 3
#define ROUTED 255      /* in place of a generation */

#ifdef OVERTAKE
#define followsNoRoutedCall true
#else
#define followsNoRoutedCall (routed == 0)
#endif
#ifdef NO_DRAIN
#define isDrained true
#else
#define isDrained (inFlight == 0)
#endif

mtype = { WAITING, IN_RING, REFUSED, ENDED, RAN, MOVED, FAILED };

chan ring[2] = [CALLS] of { byte, byte };           /* call, generation */
chan answers[2] = [CALLS] of { byte, mtype, byte }; /* call, outcome, generation */

byte owner;
bool isLent;
byte generation[2];
byte nextToRun;     /* A call below this one must not run any more. */

inline execute(call) {
    assert(call >= nextToRun);
    nextToRun = call + 1;
    answers[_pid]!call, RAN, 0
}

active [2] proctype shard() {
    byte call, sent;
    bool isCurrent;
end:
    do
    :: atomic { ring[_pid]?[call, ROUTED] && !(owner == _pid && isLent) ->
        ring[_pid]?call, _;
        if
        :: owner == _pid -> execute(call)
        :: else -> answers[_pid]!call, MOVED, 0
        fi;
        call = 0 }
    :: atomic { ring[_pid]?[call, sent] && !ring[_pid]?[call, ROUTED] ->
        ring[_pid]?call, sent;
#ifdef ANY_GENERATION
        isCurrent = true;
#else
        isCurrent = sent == generation[_pid];
#endif
        if
        :: isCurrent && owner == _pid && !isLent -> execute(call)
        :: else ->
#ifndef SAME_GENERATION
            generation[_pid] = generation[_pid] + isCurrent;
#endif
            answers[_pid]!call, REFUSED, generation[_pid]
        fi;
        call = 0; sent = 0; isCurrent = false }
    od
}

active proctype surroundings() {
    byte events, call, lane;
    do
    :: events < EVENTS ->
        events++;
        if
        :: owner = 1 - owner
        :: isLent = true; isLent = false
        /* A refusal of another node's call. */
        :: generation[owner]++
        /* A view in which the caller's node has no replica of a shard. */
        :: atomic {
            if :: lane = 0 :: lane = 1 fi;
            do
            :: nempty(ring[lane]) -> ring[lane]?call, _; answers[lane]!call, FAILED, 0
            :: empty(ring[lane]) -> break
            od;
            call = 0; lane = 0 }
        fi
    :: break
    od
}

active proctype caller() {
    mtype state[CALLS];
    byte begun, ended, believed, known[2], inFlight, routed, call, lane, number;
    bool isDraining, isBatchSent;
    mtype outcome;
    do
    :: atomic { begun < CALLS && !isDraining && followsNoRoutedCall ->
        ring[believed]!begun, known[believed];
        state[begun] = IN_RING; begun++; inFlight++ }
    :: atomic { begun < CALLS && !isDraining && isDrained -> state[begun] = WAITING; begun++; routed++ }
    :: atomic { isDraining && isDrained ->
        for (call : 0 .. CALLS - 1) {
            if
            :: state[call] == REFUSED -> state[call] = WAITING; routed++
            :: else
            fi
        }
        isDraining = false; call = 0 }
    :: atomic { routed > 0 && !isBatchSent ->
        do
        :: state[call] != WAITING -> call++
        :: else -> break
        od;
        ring[believed]!call, ROUTED;
        isBatchSent = true; call = 0 }
    :: atomic { nempty(answers[0]) || nempty(answers[1]) ->
        if :: nempty(answers[0]) -> lane = 0 :: nempty(answers[1]) -> lane = 1 fi;
        answers[lane]?call, outcome, number;
        if
        :: state[call] == IN_RING -> inFlight--
        :: else -> isBatchSent = false; routed = routed - (outcome != MOVED)
        fi;
        if
        :: outcome == MOVED -> believed = 1 - lane
        :: outcome == REFUSED -> state[call] = REFUSED; known[lane] = number; isDraining = true
        :: else -> state[call] = ENDED; ended++
        fi;
        call = 0; lane = 0; number = 0; outcome = 0 }
    :: ended == CALLS -> break
    od
}
