# ruby sentinel.rb GEM SETTINGS: increments a key with redis or redis-client until it is killed.
# See lab/sentinel_clients.py.
require "json"
require ARGV[0]

settings = JSON.parse(ARGV[1], symbolize_names: true)
options = { connect_timeout: settings[:connect_ms], read_timeout: settings[:reply_ms] }
          .reject { |_, ms| ms.zero? }.transform_values { |ms| ms / 1000.0 }
options[:password] = settings[:password]
name, addresses = settings.values_at(:name, :addresses)

if ARGV[0] == "redis"
  client = Redis.new(**options, **(name.empty? ? addresses[0] : { host: name, sentinels: addresses }))
  failure = Redis::BaseError
else
  config = name.empty? ? RedisClient.config(**options, **addresses[0]) : RedisClient.sentinel(**options, name: name, sentinels: addresses)
  client = config.new_client
  failure = RedisClient::Error
end

$stdout.sync = true
loop do
  begin
    value = client.call("INCR", settings[:key])
    puts format("%.6f %d", Time.now.to_f, value)
  rescue failure
    nil
  end
  sleep settings[:pause_ms] / 1000.0
end
