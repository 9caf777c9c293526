# Channels, a transaction and a pop that waits, by ruby-redis: ruby talk.rb HOST PORT. Prints what came, one value a line.
require "redis"

def open = Redis.new(host: ARGV[0], port: ARGV[1].to_i)

one = open
open.subscribe_with_timeout(5, "news") do |on|
  on.subscribe { one.publish("news", "hello") }
  on.message do |channel, text|
    puts "#{channel} #{text}"
    raise StopIteration
  end
end rescue StopIteration
puts one.multi { |m| m.set("a", 1); m.incr("a") }.join(" ")
waiting = Thread.new { open.blpop("none", "jobs", timeout: 5) }
one.rpush("jobs", "job")
puts waiting.value.join(" ")
