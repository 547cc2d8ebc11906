/*
 * A member that is stopped, and left out meanwhile, reads on where the others write the view after the next. Optional
 * definitions vary the rules: see README.md.
 *
 * A processor may exchange two stores, or two loads, as long as no fence lies between them.
 */
#define NONE 0
#define OLD 1
#define NEXT 3

/* The tag in the writer's counter row, and the contents of its ring. */
byte tag = OLD, ring = OLD;

inline writeBoth() {
#ifdef WRITE_UNFENCED
    if
    :: tag = NEXT; ring = NEXT
    :: ring = NEXT; tag = NEXT
    fi
#else
    tag = NEXT; ring = NEXT
#endif
}

inline readBoth() {
#ifdef READ_UNFENCED
    if
    :: copy = ring; seen = tag
    :: seen = tag; copy = ring
    fi
#else
    copy = ring; seen = tag
#endif
}

active proctype Writer() { writeBoth() }

active proctype Stopped() {
    byte copy = NONE, seen = NONE, ran = NONE;
#ifdef LOOK_LATE
    /* The reader runs the message, and only the outcome waits for the tag check. */
    copy = ring; ran = copy; seen = tag;
#else
    readBoth();
    if
    :: seen == OLD ->
#ifdef IN_PLACE
        copy = ring;
#endif
        ran = copy
    :: else
    fi;
#endif
    assert(ran == OLD || ran == NONE)
}
