-- The end of prelude.lua for libraries of functions.

local callbacks = {}
local argument_types = { function_name = "string", callback = "function", description = "string", flags = "table" }
local is_loaded = false

local function check(condition, message)
    if not condition then fail(message) end
end

-- Takes a name and a function, or a table of named arguments. The host gets the name, the description and the flags as a command.
local function register_function(...)
    check(not is_loaded, "server.register_function can only be called on FUNCTION LOAD command")
    local count, arguments, callback = select("#", ...), ...
    check(count == 1 or count == 2, "wrong number of arguments to server.register_function")
    if count == 2 then
        check(type(arguments) == "string", "first argument to server.register_function must be a string")
        check(type(callback) == "function", "second argument to server.register_function must be a function")
        arguments = { function_name = arguments, callback = callback }
    end
    check(type(arguments) == "table", "calling server.register_function with a single argument is only applicable to Lua table")
    for name, value in next, arguments do
        local kind = argument_types[name] or fail("unknown argument given to server.register_function")
        check(type(value) == kind, name .. " argument given to server.register_function must be a " .. kind)
    end
    check(arguments.function_name, "server.register_function must get a function name argument")
    check(arguments.callback, "server.register_function must get a callback argument")
    local _, is_sent = request(2, arguments.function_name, arguments.description or "", unpack(arguments.flags or {}))
    check(is_sent, "unknown flag given")
    callbacks[arguments.function_name] = arguments.callback
end

-- While a library is loaded, it reaches neither keys nor random numbers. So each replica may load it at any time.
local strict = getmetatable(globals)
local loading_api = setmetatable({ register_function = register_function, log = redis.log }, strict)
for name, value in next, redis do
    if type(value) ~= "function" then loading_api[name] = value end
end
local loading_globals = setmetatable({ redis = read_only(loading_api), server = read_only(loading_api) }, strict)
local environment = { __index = loading_globals, __newindex = refuse, __metatable = sealed }

local function describe(problem)
    return type(problem) == "table" and (field(problem, "err", "string") or "ERR unknown error") or "ERR " .. tostring(problem)
end

-- The first call loads the library, and returns an error or an empty string. For a later call, `input` has the keys, the arguments,
-- the protocol of the client and the name of the function.
return function(library, input)
    if not is_loaded then
        local succeeded, problem = pcall(setfenv(library, setmetatable({}, environment)))
        is_loaded = true
        environment.__index = globals
        return succeeded and "" or describe(problem)
    end
    local succeeded, result = xpcall(function() return callbacks[input[4]](input[1], input[2]) end, function(problem)
        return { err = describe(problem) .. " script: " .. input[4] .. ", on @user_function:" .. host.line() .. "." }
    end)
    if not succeeded and type(result) ~= "table" then result = { err = describe(result) } end
    return encode(result, input[3] == 3)
end
