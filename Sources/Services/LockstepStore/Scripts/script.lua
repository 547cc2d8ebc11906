-- The end of prelude.lua for scripts.
-- `input` has the keys, the arguments, the protocol of the client and the hash of the script.
return function(script, input)
    globals.KEYS, globals.ARGV = input[1], input[2]
    local succeeded, result = xpcall(setfenv(script, globals._G), function(problem)
        local text = type(problem) == "table" and (field(problem, "err", "string") or "ERR unknown error") or "ERR " .. tostring(problem)
        return { err = text .. " script: " .. input[4] .. ", on @user_script:" .. host.line() .. "." }
    end)
    if not succeeded and type(result) ~= "table" then result = { err = "ERR " .. tostring(result) } end
    return encode(result, input[3] == 3)
end
