# ruby jobs_sidekiq.rb [QUEUE]: a worker of Sidekiq, or the producer. See lab/job_queues.py.
require "sidekiq/cli" unless ARGV.empty?
require "sidekiq"

class Run
  include Sidekiq::Job

  def perform(token)
    File.write("notes", "began #{token}\n", mode: "a")
    sleep 0.05 while token.include?("-idle-") && File.exist?("hold")
    File.write("notes", "ran #{token}\n", mode: "a")
  end
end

if ARGV.empty?
  $stdout.sync = true
  Sidekiq.default_configuration.logger = Logger.new($stderr)
  $stdin.each_line do |line|
    queue, token = line.split
    Run.set(queue: queue).perform_async(token)
    puts "added"
  rescue StandardError => e
    puts "refused #{e.class} #{e.message.inspect}"
  end
else
  File.write("#{ARGV[0]}.rb", "") # it insists on a file with the application
  Sidekiq::CLI.instance.tap { |cli| cli.parse(["-c", "1", "-q", ARGV[0], "-r", "./#{ARGV[0]}.rb"]) }.run
end
