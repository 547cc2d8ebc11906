// The patterns of section 5.4.1 of the Lua 5.1 manual. Lua's own matcher can neither be interrupted nor limited in its recursion.
#include <string.h>

#include "sandbox.h"

enum { depth_max = 200, open_capture = -1, position_capture = -2 };

typedef unsigned char byte;

struct search {
    lua_State *L;
    const byte *text, *pattern;
    ptrdiff_t text_count, pattern_count;
    int capture_count;
    struct capture {
        ptrdiff_t start, count;
    } captures[LUA_MAXCAPTURES];
};

static bool is_between(byte c, byte first, byte last) { return c >= first && c <= last; }

// Returns whether a byte matches `%` followed by `name`. The classes are those of ASCII, whatever the locale is.
static bool is_in_class(byte c, byte name) {
    bool is_letter = is_between(c | 32, 'a', 'z'), is_digit = is_between(c, '0', '9'), result;
    switch (is_between(name, 'A', 'Z') ? name | 32 : name) {
    case 'a': result = is_letter; break;
    case 'c': result = c < 32 || c == 127; break;
    case 'd': result = is_digit; break;
    case 'l': result = is_between(c, 'a', 'z'); break;
    case 'p': result = is_between(c, '!', '~') && !is_letter && !is_digit; break;
    case 's': result = c == ' ' || is_between(c, '\t', '\r'); break;
    case 'u': result = is_between(c, 'A', 'Z'); break;
    case 'w': result = is_letter || is_digit; break;
    case 'x': result = is_digit || is_between(c | 32, 'a', 'f'); break;
    case 'z': result = c == 0; break;
    default: return c == name;
    }
    return result != is_between(name, 'A', 'Z');
}

// Returns the byte at a place of the pattern, or 0 after its end.
static byte at(const struct search *s, ptrdiff_t place) { return place < s->pattern_count ? s->pattern[place] : 0; }

// Returns the place after the item that matches one byte.
static ptrdiff_t item_end(const struct search *s, ptrdiff_t place) {
    ptrdiff_t end = place + (at(s, place) == '%' ? 2 : 1);
    if (end > s->pattern_count) luaL_error(s->L, "malformed pattern (ends with '%%')");
    if (at(s, place) != '[') return end;
    if (at(s, end) == '^') end++;
    for (ptrdiff_t first = end; end < s->pattern_count; end += at(s, end) == '%' ? 2 : 1) {
        if (end > first && at(s, end) == ']') return end + 1;
    }
    return luaL_error(s->L, "malformed pattern (missing ']')");
}

static bool item_matches(const struct search *s, ptrdiff_t place, ptrdiff_t end, byte c) {
    sandbox_charge(s->L, end - place);
    if (at(s, place) == '%') return is_in_class(c, at(s, place + 1));
    if (at(s, place) != '[') return at(s, place) == '.' || at(s, place) == c;
    bool is_negated = at(s, place + 1) == '^', is_found = false;
    for (ptrdiff_t i = place + 1 + is_negated; i < end - 1 && !is_found; i++) {
        bool is_class = at(s, i) == '%', is_range = !is_class && at(s, i + 1) == '-' && i + 2 < end - 1;
        is_found = is_class ? is_in_class(c, at(s, i + 1)) : is_between(c, at(s, i), at(s, is_range ? i + 2 : i));
        i += is_class ? 1 : is_range ? 2 : 0;
    }
    return is_found != is_negated;
}

// Returns the offset after `%bxy`, or -1.
static ptrdiff_t match_balanced(const struct search *s, ptrdiff_t offset, ptrdiff_t place) {
    if (place + 4 > s->pattern_count) luaL_error(s->L, "unbalanced pattern");
    if (offset == s->text_count || s->text[offset] != at(s, place + 2)) return -1;
    for (ptrdiff_t open = 1; ++offset < s->text_count;) {
        sandbox_charge(s->L, 1);
        open += s->text[offset] == at(s, place + 3) ? -1 : s->text[offset] == at(s, place + 2);
        if (open == 0) return offset + 1;
    }
    return -1;
}

// Returns the offset after a copy of an earlier capture, or -1.
static ptrdiff_t match_again(const struct search *s, ptrdiff_t offset, int index) {
    if (index < 0 || index >= s->capture_count || s->captures[index].count == open_capture) luaL_error(s->L, "invalid capture index");
    struct capture earlier = s->captures[index];
    if (earlier.count < 0 || earlier.count > s->text_count - offset) return -1;
    sandbox_charge(s->L, earlier.count / 16);
    return memcmp(s->text + earlier.start, s->text + offset, (size_t)earlier.count) == 0 ? offset + earlier.count : -1;
}

static ptrdiff_t match(struct search *s, ptrdiff_t offset, ptrdiff_t place, int depth);

// Matches the rest of the pattern from a parenthesis on. A failure takes the capture back.
static ptrdiff_t match_capture(struct search *s, ptrdiff_t offset, ptrdiff_t place, int depth) {
    int former_count = s->capture_count, index = former_count;
    if (at(s, place) == '(') {
        if (index == LUA_MAXCAPTURES) luaL_error(s->L, "too many captures");
        bool is_position = at(s, place + 1) == ')';
        s->captures[s->capture_count++] = (struct capture){offset, is_position ? position_capture : open_capture};
        place += is_position;
    } else {
        while (--index >= 0 && s->captures[index].count != open_capture) {}
        if (index < 0) luaL_error(s->L, "invalid pattern capture");
        s->captures[index].count = offset - s->captures[index].start;
    }
    ptrdiff_t end = match(s, offset, place + 1, depth + 1);
    if (end < 0) s->capture_count = former_count, s->captures[index].count = open_capture;
    return end;
}

// Matches the rest of the pattern from an item with `?`, `*`, `+` or `-` on.
static ptrdiff_t match_repeated(struct search *s, ptrdiff_t offset, ptrdiff_t place, ptrdiff_t end, int depth) {
    byte kind = at(s, end);
    ptrdiff_t last = offset, limit = kind == '?' && offset < s->text_count ? offset + 1 : s->text_count, found = -1;
    while ((kind != '-' || (found = match(s, last, end + 1, depth + 1)) < 0) && last < limit && item_matches(s, place, end, s->text[last])) {
        last++;
    }
    while (kind != '-' && found < 0 && last >= offset + (kind == '+')) found = match(s, last--, end + 1, depth + 1);
    return found;
}

// Returns the offset after a match of the pattern from `place` on, or -1.
static ptrdiff_t match(struct search *s, ptrdiff_t offset, ptrdiff_t place, int depth) {
    if (depth > depth_max) luaL_error(s->L, "pattern too complex");
    while (offset >= 0 && place < s->pattern_count) {
        sandbox_charge(s->L, 1);
        byte first = at(s, place), escaped = first == '%' ? at(s, place + 1) : 0;
        if (first == '(' || first == ')') return match_capture(s, offset, place, depth);
        if (first == '$' && place + 1 == s->pattern_count) return offset == s->text_count ? offset : -1;
        if (escaped == 'b') {
            offset = match_balanced(s, offset, place), place += 4;
        } else if (is_between(escaped, '0', '9')) {
            offset = match_again(s, offset, escaped - '1'), place += 2;
        } else if (escaped == 'f') {
            if (at(s, place + 2) != '[') luaL_error(s->L, "missing '[' after '%%f' in pattern");
            ptrdiff_t end = item_end(s, place + 2);
            // A Lua string ends with a zero.
            if (item_matches(s, place + 2, end, offset > 0 ? s->text[offset - 1] : 0) || !item_matches(s, place + 2, end, s->text[offset])) {
                return -1;
            }
            place = end;
        } else {
            ptrdiff_t end = item_end(s, place);
            sandbox_charge(s->L, end - place - 1);
            if (at(s, end) != 0 && strchr("?*+-", at(s, end))) return match_repeated(s, offset, place, end, depth);
            offset = offset < s->text_count && item_matches(s, place, end, s->text[offset]) ? offset + 1 : -1, place = end;
        }
    }
    return offset;
}

static int push_match(const struct search *s, ptrdiff_t start, ptrdiff_t end) {
    luaL_checkstack(s->L, 2 + s->capture_count, "too many captures");
    lua_pushinteger(s->L, start + 1);
    lua_pushinteger(s->L, end);
    for (const struct capture *capture = s->captures; capture < s->captures + s->capture_count; capture++) {
        if (capture->count == open_capture) luaL_error(s->L, "unfinished capture");
        sandbox_charge(s->L, capture->count / 16);
        if (capture->count == position_capture) {
            lua_pushinteger(s->L, capture->start + 1);
        } else {
            lua_pushlstring(s->L, (const char *)s->text + capture->start, (size_t)capture->count);
        }
    }
    return 2 + s->capture_count;
}

int sandbox_find(lua_State *L) {
    size_t text_count, pattern_count;
    const byte *text = (const byte *)luaL_checklstring(L, 1, &text_count), *pattern = (const byte *)luaL_checklstring(L, 2, &pattern_count);
    struct search s = {L, text, pattern, (ptrdiff_t)text_count, (ptrdiff_t)pattern_count, 0, {{0, 0}}};
    double first = luaL_optnumber(L, 3, 1);
    if (first < 0) first += (double)text_count + 1;
    ptrdiff_t start = first > (double)text_count ? s.text_count : first >= 1 ? (ptrdiff_t)first - 1 : 0;
    if (lua_toboolean(L, 4)) {
        const byte *found = memmem(text + start, text_count - (size_t)start, pattern, pattern_count);
        sandbox_charge(L, ((found ? found - text : s.text_count) - start + s.pattern_count) / 4);
        if (found) return push_match(&s, found - text, found - text + s.pattern_count);
    } else {
        bool is_anchored = at(&s, 0) == '^';
        for (ptrdiff_t last = is_anchored ? start : s.text_count; start <= last; start++) {
            ptrdiff_t end = match(&s, start, is_anchored, 0);
            if (end >= 0) return push_match(&s, start, end);
        }
    }
    lua_pushnil(L);
    return 1;
}
