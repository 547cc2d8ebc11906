# Increments a counter for ever through the sentinels at the given ports.
require "redis"

client = Redis.new(url: "redis://mymaster", sentinels: ARGV.map { |port| { host: "127.0.0.1", port: port.to_i } }, timeout: 1)
loop do
  sleep 0.02
  client.incr("ruby")
rescue Redis::BaseError
  next
end
