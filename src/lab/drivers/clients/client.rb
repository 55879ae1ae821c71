# A SQL client of the lab: `client.rb active-record URL NAME`. See `../workload.ts` for what it does and prints.
require "active_record"

_, url, name = ARGV
$stdout.sync = true
ActiveRecord::Base.establish_connection(url)

class Account < ActiveRecord::Base; end
class Line < ActiveRecord::Base; end

class Ledger < ActiveRecord::Base
  self.table_name = "ledger"
  has_many :lines
end

def work(kind, tag)
  return Ledger.insert!({ tag: tag }).first["id"] if kind == 0
  return Ledger.create!(tag: tag, lines: [Line.new(tag: tag)]).id if kind == 3

  low, high = (1..200).to_a.sample(2).sort
  Account.transaction do
    Account.lock.find(low) if kind == 1
    Account.decrement_counter(:balance, low)
    Account.increment_counter(:balance, high)
    Ledger.create!(tag: tag, low: low, high: high).id
  end
end

0.step do |n|
  tag = "#{name}-#{n}"
  begin
    puts "#{tag} ok #{work(n % 4, tag)}"
  rescue ActiveRecord::ActiveRecordError, PG::Error => error
    state = error.cause.try(:result)&.error_field(PG::PG_DIAG_SQLSTATE)
    puts "#{tag} #{state || "closed"}"
    # Rails does this after each request, and checks the connection before the next.
    ActiveRecord::Base.connection_pool.release_connection
  end
  break unless $stdin.gets
end
