-- The world in which a script runs. It runs once, followed by script.lua or library.lua. Each run begins with a copy of that state.
--
-- Work that is done in Lua counts against the budget of the script, and cannot corrupt memory. So as little as possible is done in C.
local host = ...
local request, charge, spell = host.request, host.charge, host.spell
local find, sub, byte, char, format = string.find, string.sub, string.byte, string.char, string.format
local concat, floor = table.concat, math.floor
local type, rawget, next, select, error, unpack = type, rawget, next, select, error, unpack

-- The kinds of request. A command has the number of its protocol, 2 or 3.
local SHA1, RANDOM = 0, 1
local protocol = 2

---------------------------------------------------------------------------------------------------------------------------------------
-- Patterns, on the `string.find` that counts its steps

local function captures(text, first, last, ...)
    if not first then return nil end
    if select("#", ...) == 0 then return sub(text, first, last) end
    return ...
end

function string.match(text, pattern, start) return captures(text, find(text, pattern, start)) end

function string.gmatch(text, pattern)
    if sub(pattern, 1, 1) == "^" then pattern = "%" .. pattern end
    local start, length = 1, string.len(text)
    local function advance(first, last, ...)
        start = not first and length + 2 or last < first and first + 1 or last + 1
        return captures(text, first, last, ...)
    end
    return function()
        if start <= length + 1 then return advance(find(text, pattern, start)) end
    end
end

local function replacement_of(whole, with, ...)
    local value
    if type(with) == "function" then
        value = with(...)
    elseif type(with) == "table" then
        value = with[...]
    else
        local found, parts = { ... }, {}
        for plain, escaped in string.gmatch(with, "([^%%]*)%%?(.?)") do
            local index = tonumber(escaped)
            if index and index > #found then error("invalid capture index", 4) end
            parts[#parts + 1] = plain .. (index == 0 and whole or found[index] or escaped)
        end
        return concat(parts)
    end
    if value and type(value) ~= "string" and type(value) ~= "number" then
        error("invalid replacement value (a " .. type(value) .. ")", 4)
    end
    return value or whole
end

function string.gsub(text, pattern, with, limit)
    local parts, count, start, copied, length = {}, 0, 1, 0, string.len(text)
    local is_plain = type(with) == "string" and not find(with, "%", 1, true)
    local function replace(first, last, ...)
        if not first then return false end
        parts[2 * count + 1] = sub(text, copied + 1, first - 1)
        parts[2 * count + 2] = is_plain and with or replacement_of(sub(text, first, last), with, captures(text, first, last, ...))
        count, copied, start = count + 1, last, last < first and first + 1 or last + 1
        return sub(pattern, 1, 1) ~= "^"
    end
    while count < (limit or math.huge) and start <= length + 1 and replace(find(text, pattern, start)) do end
    return concat(parts) .. sub(text, copied + 1), count
end

---------------------------------------------------------------------------------------------------------------------------------------
-- Replacements for functions that would differ between replicas, or whose work has no bound

string.dump, string.gfind, table.foreach, table.foreachi, table.setn = nil, string.gmatch

function table.maxn(list)
    local greatest = 0
    for key in next, list do
        if type(key) == "number" and key > greatest then greatest = key end
    end
    return greatest
end

-- Nil until the script chooses a seed. The generator is then that of Park and Miller.
local seed

function math.randomseed(number) seed = floor(number) % 2147483646 + 1 end

function math.random(low, high)
    seed = seed and seed * 48271 % 2147483647
    local fraction = seed and (seed - 1) / 2147483646 or request(RANDOM) / 2 ^ 53
    if not low then return fraction end
    if not high then low, high = 1, low end
    if low > high then error("bad argument #1 to 'random' (interval is empty)", 2) end
    return floor(fraction * (floor(high) - floor(low) + 1)) + floor(low)
end

local original_tohex = bit.tohex
function bit.tohex(number, digits) return original_tohex(number, math.max(-8, math.min(8, bit.tobit(digits or 8)))) end

-- cjson takes its buffers from the process, so a value is paid for before it is encoded.
local allows_sparse_arrays = false

local function charge_for(value, depth)
    if type(value) == "string" then return charge(4 * #value) end
    if type(value) ~= "table" then return end
    if depth > 1000 then error("Cannot serialise, excessive nesting (1001)", 0) end
    for key, element in next, value do
        if allows_sparse_arrays and type(key) == "number" then charge(16 * key) end
        charge_for(key, depth + 1)
        charge_for(element, depth + 1)
    end
end

local json_encode, json_decode, json_sparse, json_depth = cjson.encode, cjson.decode, cjson.encode_sparse_array, cjson.decode_max_depth
cjson.encode_keep_buffer(false)
cjson.new = nil
function cjson.encode_keep_buffer() return false end
function cjson.decode_max_depth(depth) return json_depth(depth and math.min(depth, 1000)) end

function cjson.encode_sparse_array(...)
    allows_sparse_arrays = true
    return json_sparse(...)
end

function cjson.encode(...)
    charge_for(..., 1)
    return host.uninterrupted(json_encode, ...)
end

function cjson.decode(...)
    if type(...) == "string" then charge(12 * #(...)) end
    return host.uninterrupted(json_decode, ...)
end

---------------------------------------------------------------------------------------------------------------------------------------
-- MessagePack (https://msgpack.org), with the interface of cmsgpack

local cmsgpack = {}

-- Returns an integer in two's complement, with its most significant byte first.
local function big_endian(number, count)
    return count == 0 and "" or big_endian(floor(number / 256), count - 1) .. char(number % 256)
end

-- Returns a number in IEEE 754; nil if the format cannot hold the number exactly.
local function float_bytes(number, exponent_bits, fraction_bits)
    local top, fraction, exponent = 2 ^ exponent_bits - 1, math.frexp(math.abs(number))
    exponent = exponent + floor(top / 2) - 1
    if number == 0 then
        exponent = 0
    elseif number ~= number or fraction == math.huge then
        exponent, fraction = top, number ~= number and 2 ^ (fraction_bits - 1) or 0
    elseif exponent >= top then
        return nil
    else
        fraction = exponent > 0 and (2 * fraction - 1) * 2 ^ fraction_bits or math.ldexp(fraction, fraction_bits + exponent)
        if fraction % 1 ~= 0 then return nil end
    end
    local spare = fraction_bits - (15 - exponent_bits)
    local head = ((number < 0 and top + 1 or 0) + math.max(exponent, 0)) * 2 ^ (15 - exponent_bits) + floor(fraction / 2 ^ spare)
    return big_endian(head, 2) .. big_endian(fraction, spare / 8)
end

local function pack_number(number)
    if number % 1 ~= 0 or number < -2 ^ 63 or number >= 2 ^ 63 then
        local single = float_bytes(number, 8, 23)
        return single and "\202" .. single or "\203" .. float_bytes(number, 11, 52)
    end
    if number >= -32 and number < 128 then return char(number % 256) end
    local size = 0
    while number >= 256 ^ 2 ^ size or number < -256 ^ 2 ^ size / 2 do size = size + 1 end
    return char((number < 0 and 208 or 204) + size) .. big_endian(number, 2 ^ size)
end

-- Returns the head of a string, an array or a map. `wide` is the tag before a length of two bytes.
local function pack_head(count, short, short_limit, wide)
    if count < short_limit then return char(short + count) end
    return count < 65536 and char(wide) .. big_endian(count, 2) or char(wide + 1) .. big_endian(count, 4)
end

local function pack(value, depth)
    local kind = type(value)
    if kind == "number" then return pack_number(value) end
    if kind == "boolean" then return value and "\195" or "\194" end
    if kind == "string" then return (#value >= 32 and #value < 256 and char(217, #value) or pack_head(#value, 160, 32, 218)) .. value end
    if kind ~= "table" or depth == 16 then return "\192" end
    local count, is_array, parts = 0, true, {}
    for _ in next, value do count = count + 1 end
    for index = 1, count do is_array = is_array and rawget(value, index) ~= nil end
    if is_array then
        for index = 1, count do parts[index] = pack(value[index], depth + 1) end
    else
        for key, element in next, value do parts[#parts + 1] = pack(key, depth + 1) .. pack(element, depth + 1) end
    end
    return (is_array and pack_head(count, 144, 16, 220) or pack_head(count, 128, 16, 222)) .. concat(parts)
end

function cmsgpack.pack(...)
    local values, parts = { ... }, {}
    if select("#", ...) == 0 then error("MessagePack pack needs input.", 2) end
    for index = 1, select("#", ...) do parts[index] = pack(values[index], 0) end
    return concat(parts)
end

-- Each of these readers takes the text and the number of bytes before a value. It returns the value and the number of bytes after that.

local function read_bytes(text, offset, count)
    if offset + count > #text then error("Missing bytes in input.", 0) end
    return sub(text, offset + 1, offset + count), offset + count
end

local function read_integer(text, offset, count, is_signed)
    local bytes, after = read_bytes(text, offset, count)
    local number = is_signed and byte(bytes) > 127 and -1 or 0
    for index = 1, count do number = number * 256 + byte(bytes, index) end
    return number, after
end

local function read_float(text, offset, exponent_bits, fraction_bits)
    local top, spare = 2 ^ exponent_bits - 1, fraction_bits - (15 - exponent_bits)
    local head, low, after = read_integer(text, offset, 2), read_integer(text, offset + 2, spare / 8)
    local exponent = floor(head / 2 ^ (15 - exponent_bits)) % (top + 1)
    local fraction = (head % 2 ^ (15 - exponent_bits) * 2 ^ spare + low) / 2 ^ fraction_bits
    local number = math.ldexp(exponent > 0 and fraction + 1 or 2 * fraction, exponent - floor(top / 2))
    if exponent == top then number = fraction == 0 and math.huge or 0 / 0 end
    return head >= 32768 and -number or number, after
end

local function read(text, offset)
    local tag, count = byte(text, offset + 1) or read_bytes(text, offset, 1)
    offset = offset + 1
    if tag < 128 or tag >= 224 then return tag < 128 and tag or tag - 256, offset end
    if tag == 192 then return nil, offset end
    if tag == 194 or tag == 195 then return tag == 195, offset end
    if tag == 202 then return read_float(text, offset, 8, 23) end
    if tag == 203 then return read_float(text, offset, 11, 52) end
    if tag >= 204 and tag <= 211 then return read_integer(text, offset, 2 ^ (tag % 4), tag >= 208) end
    if tag >= 160 and tag < 192 then return read_bytes(text, offset, tag - 160) end
    if tag >= 196 and tag <= 198 or tag >= 217 and tag <= 219 then
        count, offset = read_integer(text, offset, 2 ^ (tag - (tag < 217 and 196 or 217)))
        return read_bytes(text, offset, count)
    end
    if tag >= 192 and tag < 220 then error("Bad data format in input.", 0) end
    if tag < 160 then count = tag % 16 else count, offset = read_integer(text, offset, 2 + tag % 2 * 2) end
    local result, is_map = {}, tag < 144 or tag >= 222
    for index = 1, count do
        if is_map then index, offset = read(text, offset) end
        result[index], offset = read(text, offset)
    end
    return result, offset
end

function cmsgpack.unpack_limit(text, limit, offset)
    local values, count = {}, 0
    offset = offset or 0
    if offset < 0 or offset > #text then error("Start offset " .. offset .. " is outside the input.", 2) end
    while offset < #text and count < limit do
        count = count + 1
        values[count], offset = read(text, offset)
    end
    return offset == #text and -1 or offset, unpack(values, 1, count)
end

function cmsgpack.unpack_one(text, offset) return cmsgpack.unpack_limit(text, 1, offset) end

function cmsgpack.unpack(text) return select(2, cmsgpack.unpack_limit(text, math.huge)) end

---------------------------------------------------------------------------------------------------------------------------------------
-- Binary records, with the interface of Roberto Ierusalimschy's struct

local struct = {}
local field_sizes = { b = 1, B = 1, h = 2, H = 2, i = 4, I = 4, l = 8, L = 8, T = 8, f = 4, d = 8, x = 1, c = 1, s = 0 }

-- Returns a function that takes the offset after a field. It returns the next field's letter, size and padding, and a function that
-- turns the field's bytes into big-endian order or back.
local function fields_of(layout)
    local options, order, alignment = string.gmatch(layout, "(%S)(%d*)"), string.reverse, 1
    return function(offset)
        for letter, digits in options do
            local size = tonumber(digits) or field_sizes[letter]
            if letter == "<" or letter == ">" then
                order = letter == "<" and string.reverse or tostring
            elseif letter == "!" then
                alignment = size or 8
            elseif not field_sizes[letter] or digits ~= "" and not find(letter, "[iIc]") then
                error("invalid format option '" .. letter .. digits .. "'", 0)
            elseif letter ~= "c" and size > 32 then
                error("integral size " .. digits .. " is larger than limit of 32", 0)
            else
                return letter, size, (letter == "c" or size == 0) and 0 or -offset % math.min(size, alignment), order
            end
        end
    end
end

local function single_bytes(number)
    local unit = 2 ^ (math.max(select(2, math.frexp(number)), -125) - 24)
    return float_bytes(floor(number / unit + 0.5) * unit, 8, 23) or float_bytes(number * math.huge, 8, 23)
end

function struct.pack(layout, ...)
    local next_field, values, index, text = fields_of(layout), { ... }, 0, ""
    while true do
        local letter, size, padding, order = next_field(#text)
        if not letter then return text end
        local bytes = "\0"
        if letter ~= "x" then index = index + 1 end
        if letter == "s" or letter == "c" then
            bytes = sub(values[index], 1, size > 0 and size or -1) .. (letter == "s" and "\0" or "")
            if #bytes < size then error("string too short", 2) end
        elseif letter ~= "x" then
            local number = tonumber(values[index]) or error("bad argument #" .. index + 1 .. " to 'pack' (number expected)", 2)
            bytes = order(
                letter == "f" and single_bytes(number) or letter == "d" and float_bytes(number, 11, 52)
                    or big_endian((math.modf(number)), size))
        end
        text = text .. string.rep("\0", padding) .. bytes
    end
end

function struct.unpack(layout, text, start)
    local next_field, values, offset = fields_of(layout), {}, math.max(1, start or 1) - 1
    while true do
        local letter, size, padding, order = next_field(offset)
        if not letter then break end
        offset = offset + padding
        if letter == "s" then size = (find(text, "\0", offset + 1, true) or error("unfinished string in data", 2)) - offset end
        if letter == "c" and size == 0 then size = tonumber(table.remove(values)) or error("format 'c0' needs a previous size", 2) end
        if size < 0 or offset + size > #text then error("data string too short", 2) end
        local bytes = sub(text, offset + 1, offset + size)
        values[#values + 1] = letter == "c" and bytes or letter == "s" and sub(bytes, 1, -2)
            or letter == "f" and read_float(order(bytes), 0, 8, 23) or letter == "d" and read_float(order(bytes), 0, 11, 52)
            or letter ~= "x" and read_integer(order(bytes), 0, size, find(letter, "%l")) or nil
        offset = offset + size
    end
    values[#values + 1] = offset + 1
    return unpack(values)
end

function struct.size(layout)
    local next_field, offset = fields_of(layout), 0
    while true do
        local letter, size, padding = next_field(offset)
        if not letter then return offset end
        if size == 0 then error("options 'c0' and 's' have undefined sizes", 2) end
        offset = offset + padding + size
    end
end

---------------------------------------------------------------------------------------------------------------------------------------
-- The table `redis`

local redis = {
    LOG_DEBUG = 0, LOG_VERBOSE = 1, LOG_NOTICE = 2, LOG_WARNING = 3,
    REPL_NONE = 0, REPL_AOF = 1, REPL_SLAVE = 2, REPL_REPLICA = 2, REPL_ALL = 3,
    REDIS_VERSION = "7.2.4", REDIS_VERSION_NUM = 0x070204, SERVER_NAME = "lockstep",
}

local function fail(message) error({ err = "ERR " .. message }) end

function redis.pcall(...)
    local reply, is_sent = request(protocol, ...)
    if not is_sent then return { err = "ERR Command arguments must be strings or integers" } end
    return reply
end

function redis.call(...)
    local reply = redis.pcall(...)
    if type(reply) == "table" and reply.err then error(reply) end
    return reply
end

function redis.error_reply(...)
    local text = ...
    if select("#", ...) ~= 1 or type(text) ~= "string" then return { err = "ERR wrong number or type of arguments" } end
    text = string.match(text, "^%-?(.-)[\r\n]*$")
    return { err = find(text, " ") and text or "ERR " .. text }
end

function redis.status_reply(...)
    if select("#", ...) ~= 1 or type(...) ~= "string" then return { err = "ERR wrong number or type of arguments" } end
    return { ok = ... }
end

function redis.sha1hex(...)
    if select("#", ...) ~= 1 then fail("wrong number of arguments") end
    return request(SHA1, ...) or (request(SHA1, ""))
end

function redis.setresp(version)
    if version ~= 2 and version ~= 3 then fail("RESP version must be 2 or 3.") end
    protocol = version
end

function redis.log() end

function redis.replicate_commands() return true end

function redis.set_repl(mode)
    if mode ~= redis.REPL_ALL then fail("Every replica runs all of a script, so only REPL_ALL is supported.") end
end

---------------------------------------------------------------------------------------------------------------------------------------
-- The result of a script, in the Redis protocol

local function line(text) return find(text, "[\r\n]") and string.gsub(text, "[\r\n]", " ") or text end

local function field(value, name, kind)
    value = rawget(value, name)
    return type(value) == kind and value
end

local function encode(result, is_resp3)
    local parts, count = {}, 0
    local function add(head, text)
        parts[count + 1], parts[count + 2], parts[count + 3] = head, text, "\r\n"
        count = count + 3
    end
    local function add_string(head, text) add(head .. #text .. "\r\n", text) end
    local function add_value(value, depth)
        local kind = type(value)
        if kind == "string" then return add_string("$", value) end
        if kind == "number" then return add(":", math.abs(value) < 2 ^ 63 and format("%d", value) or "-9223372036854775808") end
        if kind == "boolean" and protocol == 3 and is_resp3 then return add("#", value and "t" or "f") end
        if value == true or kind == "boolean" and protocol == 3 then return add(":", value and "1" or "0") end
        if kind ~= "table" then return add(is_resp3 and "_" or "$-1", "") end
        if depth > 1000 then return add("-", "ERR reached lua stack limit") end
        if field(value, "err", "string") then return add("-", line(value.err)) end
        if field(value, "ok", "string") then return add("+", line(value.ok)) end
        local double, big = field(value, "double", "number"), field(value, "big_number", "string")
        if double or big then
            return (is_resp3 and add or add_string)(is_resp3 and (double and "," or "(") or "$", double and spell(double) or line(big))
        end
        local verbatim = field(value, "verbatim_string", "table")
        if verbatim and field(verbatim, "format", "string") and field(verbatim, "string", "string") then
            if not is_resp3 then return add_string("$", verbatim.string) end
            return add_string("=", sub(verbatim.format .. "   ", 1, 3) .. ":" .. verbatim.string)
        end
        local map, set, head, size = field(value, "map", "table"), field(value, "set", "table"), count + 2, 0
        add(is_resp3 and (map and "%" or set and "~") or "*", "")
        if map or set then
            for key, element in next, map or set do
                add_value(key, depth + 1)
                if map then add_value(element, depth + 1) end
                size = size + (map and not is_resp3 and 2 or 1)
            end
        else
            while rawget(value, size + 1) ~= nil do
                size = size + 1
                add_value(value[size], depth + 1)
            end
        end
        parts[head] = size
    end
    add_value(result, 0)
    return concat(parts)
end

---------------------------------------------------------------------------------------------------------------------------------------
-- The globals of a script

local function refuse() error("Attempt to modify a readonly table", 2) end
local sealed = setmetatable({}, { __newindex = refuse, __metatable = false })
local function read_only(contents) return setmetatable({}, { __index = contents, __newindex = refuse, __metatable = sealed }) end

-- As in Redis, a script sees the error of a command as a string.
local function plain_error(succeeded, first, ...)
    return succeeded, not succeeded and type(first) == "table" and field(first, "err", "string") or first, ...
end

-- Lua would call a handler of its own `xpcall` without counting instructions, if the error is that of the budget.
local function handled(handler, succeeded, ...)
    if succeeded then return true, ... end
    return false, (select(2, pcall(handler, ...)))
end

-- The functions above rely on these libraries, so a script must not get at the libraries themselves.
getmetatable("").__metatable = sealed

local globals = {
    assert = assert, error = error, getmetatable = getmetatable, ipairs = ipairs, next = next, pairs = pairs, rawequal = rawequal,
    rawget = rawget, rawset = rawset, select = select, setmetatable = setmetatable, tonumber = tonumber, tostring = tostring,
    type = type, unpack = unpack, _VERSION = _VERSION,
    pcall = function(...) return plain_error(pcall(...)) end,
    xpcall = function(body, handler) return handled(handler, pcall(body)) end,
    string = read_only(string), table = read_only(table), math = read_only(math), bit = read_only(bit), cjson = read_only(cjson),
    cmsgpack = read_only(cmsgpack), struct = read_only(struct), redis = read_only(redis), server = read_only(redis),
}
globals._G = read_only(globals)
setmetatable(globals, {
    __index = function(_, name) error("Script attempted to access nonexistent global variable '" .. tostring(name) .. "'", 2) end,
})
