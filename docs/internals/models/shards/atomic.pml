/*
 * Updates of several slots in two shards, while one slot moves. docs/internals/shards.md has the rules.
 *
 * Steps and links are as in move.pml. Slots 0 and 2 begin in shard 0, and slot 1 in shard 1. An update adds 1 to each of its two or
 * three slots. Any slot may move once, at any time, in two parts. Work that stays within a shard takes a link of that shard to itself,
 * which allows more orders than the code does.
 *
 * The model asserts that every method and query sees all methods that have run before it, which is strict serializability. At rest
 * every update has run once, and no slot is lent, so there is no deadlock.
 *
 * Each of these definitions takes one rule out:
 *   READ_LENT       a query reads a slot that is lent
 *   WRITE_LENT      an update of one key changes a slot that is lent
 *   ANY_ORDER       an update visits its slots in descending order
 *   LOAN_STAYS      a slot moves without the mark that it is lent
 *   QUEUE_STAYS     a slot moves without the calls that wait for it
 *   BACK_WAITS      entries that come back wait behind the calls for their slot
 *   BACK_EARLY      entries that come back are put into a slot that is still arriving
 *   BACK_TO_LENDER  entries that come back do not follow their slot
 *   TIMEOUT         a shard takes a lent slot back after some time
 */
#ifndef UPDATES
#define UPDATES 2
#endif
#define SLOTS 3
#define NOTHING 255
#define place(s, slot) ((s) * SLOTS + (slot))

mtype = { VISIT, BACK, FIRST_PART, LAST_PART };
/* A visit and a loan name their update, and the position of the slot among those of the update. */
chan link[4] = [3 * UPDATES + 2] of { mtype, byte, byte };

bool owns[2 * SLOTS] = { true, false, true, false, true, false };
bool isLent[2 * SLOTS], isArriving[2 * SLOTS];
byte entry[2 * SLOTS];
chan queue[2 * SLOTS] = [2 * UPDATES] of { mtype, byte, byte };

byte slotCount[UPDATES], slots[UPDATES * SLOTS], borrowed[UPDATES * SLOTS];
byte begun, runs[UPDATES], truth[SLOTS];
byte moving = NOTHING, source = NOTHING;
bool hasWritten;
hidden mtype kind;
hidden byte update, position, slot, here, i;

inline release(from, to) {
    do
    :: nempty(queue[from]) -> queue[from] ? kind, update, position; link[to] ! kind, update, position
    :: empty(queue[from]) -> break
    od;
    skip
}

#if defined(BACK_WAITS)
#define backWaits (isArriving[here] || len(queue[here]) > 0)
#elif defined(BACK_EARLY)
#define backWaits false
#else
#define backWaits isArriving[here]
#endif

/* The link 2 s + t leads from shard s to shard t. */
active [4] proctype Link() {
#define me (_pid % 2)
#define toSelf (3 * me)
#define toPeer (me + 1)
end:
    do
    :: d_step {
        nempty(link[_pid]) -> link[_pid] ? kind, update, position;
        slot = (kind == VISIT || kind == BACK -> slots[update * SLOTS + position] : moving); here = place(me, slot);
        if
        :: kind == FIRST_PART -> owns[here] = true; isArriving[here] = true; isLent[here] = update
        :: kind == LAST_PART -> isArriving[here] = false; entry[here] = update; release(here, toSelf)
#ifdef BACK_TO_LENDER
        :: kind == BACK && !owns[here] && slot == moving
#endif
        :: (kind == VISIT || kind == BACK) && !owns[here] -> link[toPeer] ! kind, update, position
        :: kind == BACK && owns[here] && backWaits -> queue[here] ! kind, update, position
        :: kind == BACK && owns[here] && !backWaits ->
            entry[here] = borrowed[update * SLOTS + position]; borrowed[update * SLOTS + position] = 0;
            isLent[here] = false; release(here, toSelf)
        :: kind == VISIT && owns[here] ->
            if
            :: isLent[here] || isArriving[here] -> queue[here] ! kind, update, position
            :: !isLent[here] && !isArriving[here] && position + 1 < slotCount[update] ->
                isLent[here] = true; borrowed[update * SLOTS + position] = entry[here]; link[toSelf] ! VISIT, update, position + 1
            :: else ->      /* the method runs */
                assert(entry[here] == truth[slot]); entry[here]++; truth[slot]++; runs[update]++;
                for (i : update * SLOTS .. update * SLOTS + position - 1) {
                    assert(borrowed[i] == truth[slots[i]]); borrowed[i]++; truth[slots[i]]++;
                    link[toSelf] ! BACK, update, i % SLOTS
                };
                skip
            fi
        fi }
    od
}

active [2 * SLOTS] proctype Slot() {
#define own (_pid - 4)
#define shard (own / SLOTS)
#define isWhole (owns[own] && !isArriving[own])
#ifdef READ_LENT
#define mayRead isWhole
#else
#define mayRead (isWhole && !isLent[own])
#endif
#ifdef WRITE_LENT
#define mayWrite isWhole
#else
#define mayWrite (isWhole && !isLent[own])
#endif
end:
    do
    :: d_step { mayRead -> assert(entry[own] == truth[own % SLOTS]) }
    :: d_step { mayWrite && !hasWritten -> hasWritten = true; assert(entry[own] == truth[own % SLOTS]); entry[own]++; truth[own % SLOTS]++ }
    :: d_step {
        owns[own] && moving == NOTHING -> moving = own % SLOTS; source = shard; owns[own] = false;
#ifdef LOAN_STAYS
        isLent[own] = false;
#endif
        link[shard + 1] ! FIRST_PART, isLent[own], 0; isLent[own] = false;
#ifndef QUEUE_STAYS
        release(own, shard + 1)
#endif
        }
#ifdef TIMEOUT
    :: d_step { isWhole && isLent[own] -> isLent[own] = false; release(own, 3 * shard) }
#endif
    od
}

inline begin(count, a, b, c) {
    slotCount[begun] = count; slots[begun * SLOTS] = a; slots[begun * SLOTS + 1] = b; slots[begun * SLOTS + 2] = c;
    link[3 * (a % 2)] ! VISIT, begun, 0; begun++
}

active proctype World() {
end:
    do
    :: d_step { begun < UPDATES -> begin(2, 0, 1, 0) }
    :: d_step { begun < UPDATES -> begin(2, 0, 2, 0) }
    :: d_step { begun < UPDATES -> begin(2, 1, 2, 0) }
    :: d_step { begun < UPDATES -> begin(3, 0, 1, 2) }
#ifdef ANY_ORDER
    :: d_step { begun < UPDATES -> begin(2, 1, 0, 0) }
#endif
    :: d_step { source != NOTHING -> link[source + 1] ! LAST_PART, entry[place(source, moving)], 0; entry[place(source, moving)] = 0; source = NOTHING }
    :: d_step {
        source == NOTHING && len(link[0]) + len(link[1]) + len(link[2]) + len(link[3]) == 0 ->
        for (i : 0 .. UPDATES - 1) { assert(runs[i] == (i < begun)) };
        for (i : 0 .. 2 * SLOTS - 1) { assert(!isLent[i] && (!owns[i] || entry[i] == truth[i % SLOTS])) };
        skip }
    od
}
