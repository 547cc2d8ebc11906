/*
 * A node that parks, a peer that pushes to it, and tasks that turn the node's loop while its thread sleeps. Running the
 * loop requires the loop lock, which the thread releases only to sleep, and for which tasks never wait. Optional
 * definitions vary the rules: see README.md.
 */
#ifndef MESSAGES
#define MESSAGES 2
#endif
#ifndef TASKS
#define TASKS 1
#endif
#ifndef VISITS
#define VISITS 2
#endif

#define COUNTER 0
#define PEER_WORD 1
#define OWN_WORD 2
#define PARKED 3
#define WORDS 4

#define PEER 0
#define NODE 1
#define task(i) (2 + (i))
#define PROCESSES (2 + TASKS)
#define DEPTH 8

#define WATCHED 2
#define watched(k) (PEER_WORD + (k))
#define satisfied (seen == MESSAGES && !hasRest)

#include "machine.pml"

/* The loop's state: the work seen, and whether this turn has left work for the next. */
byte seen;
bool hasRest;
bool isHeld = true;

inline turnOnce() {
    d_step {
        assert(isHeld);
        found = memory[COUNTER] > seen || hasRest;
        hasRest = memory[COUNTER] > seen;
        seen = memory[COUNTER]
    }
}

inline letGo() { d_step { empty(buffer[me]) -> isHeld = false } }

proctype Peer(byte me) {
    byte sent, raised;
    bool isParked;
    do
    :: sent < MESSAGES ->
        sent++;
        store(COUNTER, sent);
        fence();
        isParked = memory[PARKED];
        if
        :: isParked ->
            isParked = false;
            raised++;
            store(PEER_WORD, raised);
            futexWake(PEER_WORD, NODE)
        :: else
        fi
    :: else -> break
    od
}

proctype Task(byte me) {
    byte visits;
    bool found;
    do
    :: visits < VISITS ->
        visits++;
        if
        :: atomic { !isHeld && empty(buffer[me]) -> isHeld = true };
            store(PARKED, 0);
            if
            :: turnOnce()
            :: true
            fi;
#ifndef LEAVE_AWAKE
            store(PARKED, 1);
#endif
#ifndef NO_FENCE_LEAVING
            fence();
#endif
            found = false;
#ifndef NO_LOOK_LEAVING
            turnOnce();
#endif
            letGo();
            if
#ifndef LEAVE_WORK
            :: found ->
                found = false;
                d_step { empty(buffer[me]) -> memory[OWN_WORD] = memory[OWN_WORD] + 1 };
                futexWake(OWN_WORD, NODE)
#endif
            :: else
            fi
        :: isHeld
        fi
    :: else -> break
    od
}

proctype Node(byte me) {
    byte k;
    byte expected[WATCHED];
    bool found, isParked;
turn:
    turnOnce();
    if
    :: atomic { found && isParked -> found = false; isParked = false; store(PARKED, 0); goto turn }
    :: atomic { found && !isParked -> found = false; goto turn }
    :: atomic { !found && isParked -> goto sleeps_now }
    :: !found && !isParked
    fi;
    readExpected();
    atomic { isParked = true; store(PARKED, 1) };
    fence();
#ifdef LET_GO_EARLY
    letGo();
#endif
    goto turn;
sleeps_now:
#ifndef LET_GO_EARLY
    letGo();
#endif
    waitForAny(PARKED);
    atomic { !isHeld && empty(buffer[me]) -> isHeld = true };
    goto turn
}

init {
    byte i;
    atomic {
        do
        :: i < PROCESSES -> run Drain(i); i++
        :: else -> break
        od;
        i = 0;
        run Peer(PEER);
        run Node(NODE);
        do
        :: i < TASKS -> run Task(task(i)); i++
        :: else -> break
        od;
        i = 0
    }
}
