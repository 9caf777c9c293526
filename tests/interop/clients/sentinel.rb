# ruby sentinel.rb GEM SETTINGS: a client of redis or redis-client that runs until it is killed.
# See lab/sentinel_clients.py.
require "json"
require ARGV[0]

settings = JSON.parse(ARGV[1], symbolize_names: true)
options = { connect_timeout: settings[:connect_ms], read_timeout: settings[:reply_ms] }
          .reject { |_, ms| ms.zero? }.transform_values { |ms| ms / 1000.0 }
options[:password] = settings[:password]
name, addresses, url, key, kind = settings.values_at(:name, :addresses, :url, :key, :kind)
plain = url.empty? ? { **options, **addresses[0] } : { url: url }

def report(value) = puts(format("%.6f %d", Time.now.to_f, value))

if ARGV[0] == "redis"
  version, failures = Redis::VERSION, [Redis::BaseError]
  failures << RedisClient::Error if defined?(RedisClient) # a subscriber of redis-rb 6 gets these
  client = Redis.new(name.empty? ? plain : { **options, (version < "5" ? :host : :name) => name, sentinels: addresses })
  pop = -> { client.blpop(key) }
  listen = -> { client.subscribe(key) { |on| on.message { |_, message| report(message) } } }
else
  version, failures = RedisClient::VERSION, [RedisClient::Error]
  client = (name.empty? ? RedisClient.config(**plain) : RedisClient.sentinel(**options, name: name, sentinels: addresses)).new_client
  pop = -> { client.blocking_call(false, "BLPOP", key, 0) }
  listen = lambda do
    subscriber = client.pubsub
    subscriber.call("SUBSCRIBE", key)
    loop { subscriber.next_event&.then { |type, _, message| report(message) if type == "message" } }
  ensure
    subscriber&.close
  end
end

$stdout.sync = true
puts "version #{version}"
while kind != "idle" || $stdin.gets
  begin
    kind == "subscribed" ? listen.call : report(kind == "blocked" ? pop.call[1] : client.call("INCR", key))
  rescue *failures
    sleep settings[:pause_ms] / 1000.0
    retry
  end
  sleep settings[:pause_ms] / 1000.0
end
