"""Whole scripts for the shapes, of the kinds that job queues, limiters and locks send."""
import hashlib
import json

SCRIPTS = {
    "words": """
        local counts, distinct = {}, 0
        for word in string.gmatch(redis.call('GET', KEYS[1]), '%a+') do
            word = string.lower(word)
            if not counts[word] then distinct = distinct + 1 end
            counts[word] = (counts[word] or 0) + 1
        end
        return distinct""",
    "cart": """
        local cart = cjson.decode(redis.call('GET', KEYS[1]))
        local total = 0
        cart.items[tonumber(ARGV[1]) + 1].quantity = tonumber(ARGV[2])
        for _, item in ipairs(cart.items) do total = total + item.price * item.quantity end
        cart.total = total
        redis.call('SET', KEYS[1], cjson.encode(cart))
        return tostring(total)""",
    "state": """
        local packed = redis.call('GET', KEYS[1])
        local state = packed and cmsgpack.unpack(packed) or {user = KEYS[1], visits = 0, pages = {}}
        state.visits, state.seen = state.visits + 1, tonumber(ARGV[2])
        state.pages[state.visits % 20 + 1] = ARGV[1]
        redis.call('SET', KEYS[1], cmsgpack.pack(state), 'EX', 3600)
        return state.visits""",
    "add": """
        local options = cjson.decode(ARGV[3])
        local id = redis.call('INCR', KEYS[1] .. ':id')
        redis.call('HSET', KEYS[1] .. ':' .. id, 'name', ARGV[1], 'data', ARGV[2], 'opts', ARGV[3],
                   'timestamp', ARGV[4], 'priority', options.priority)
        redis.call('ZADD', KEYS[1] .. ':waiting', options.priority * 0x100000000 + id, id)
        redis.call('XADD', KEYS[1] .. ':events', 'MAXLEN', '~', 10000, '*', 'event', 'added', 'jobId', id)
        return tostring(id)""",
    "take": """
        local id = redis.call('ZPOPMIN', KEYS[1] .. ':waiting')[1]
        local job = KEYS[1] .. ':' .. id
        redis.call('LPUSH', KEYS[1] .. ':active', id)
        redis.call('SET', job .. ':lock', ARGV[1], 'PX', 30000)
        redis.call('HSET', job, 'processedOn', ARGV[2])
        redis.call('HINCRBY', job, 'attempts', 1)
        redis.call('XADD', KEYS[1] .. ':events', '*', 'event', 'active', 'jobId', id)
        return {redis.call('HGETALL', job), id}""",
    "finish": """
        local id = redis.call('LINDEX', KEYS[1] .. ':active', 0)
        local job, done = KEYS[1] .. ':' .. id, KEYS[1] .. ':completed'
        if redis.call('GET', job .. ':lock') ~= ARGV[1] then return redis.error_reply('no lock') end
        redis.call('DEL', job .. ':lock')
        redis.call('LREM', KEYS[1] .. ':active', -1, id)
        redis.call('ZADD', done, ARGV[2], id)
        redis.call('HSET', job, 'returnvalue', ARGV[3], 'finishedOn', ARGV[2])
        for _, old in ipairs(redis.call('ZREVRANGE', done, 1000, -1)) do
            redis.call('DEL', KEYS[1] .. ':' .. old)
        end
        redis.call('ZREMRANGEBYRANK', done, 0, -1001)
        redis.call('XADD', KEYS[1] .. ':events', '*', 'event', 'completed', 'jobId', id)
        return 0""",
    "promote": """
        local due = redis.call('ZRANGEBYSCORE', KEYS[1], '-inf', '+inf', 'WITHSCORES', 'LIMIT', 0, 20)
        for i = 1, #due, 2 do
            redis.call('ZREM', KEYS[1], due[i])
            redis.call('ZADD', KEYS[2], tonumber(due[i + 1]) + tonumber(ARGV[1]), due[i])
        end
        return #due / 2""",
    "cell": """
        local burst, interval, now = tonumber(ARGV[1]), tonumber(ARGV[2]), tonumber(ARGV[3])
        local arrival = math.max(tonumber(redis.call('GET', KEYS[1]) or now), now) + interval
        local room = now - (arrival - interval * burst)
        if room < 0 then return {0, 0, tostring(math.abs(room)), tostring(arrival - now)} end
        redis.call('SET', KEYS[1], arrival, 'EX', math.ceil(arrival - now) + 100)
        return {1, math.floor(room / interval), '0', tostring(arrival - now)}""",
    "window": """
        local now = tonumber(ARGV[1])
        redis.call('ZREMRANGEBYSCORE', KEYS[1], 0, now - tonumber(ARGV[2]))
        if redis.call('ZCARD', KEYS[1]) >= tonumber(ARGV[3]) then return 0 end
        redis.call('ZADD', KEYS[1], now, ARGV[4])
        redis.call('PEXPIRE', KEYS[1], 600000)
        return 1""",
    "feed": """
        local posts = {}
        for i, id in ipairs(redis.call('LRANGE', KEYS[1], 0, 49)) do
            posts[i] = redis.call('HMGET', 'post:' .. id, 'author', 'text', 'likes')
        end
        return posts""",
    "lock": """
        if redis.call('EXISTS', KEYS[1]) == 0 or redis.call('HEXISTS', KEYS[1], ARGV[2]) == 1 then
            redis.call('HINCRBY', KEYS[1], ARGV[2], 1)
            redis.call('PEXPIRE', KEYS[1], ARGV[1])
            return nil
        end
        return redis.call('PTTL', KEYS[1])""",
    "unlock": """
        if redis.call('HEXISTS', KEYS[1], ARGV[1]) == 0 then return nil end
        if redis.call('HINCRBY', KEYS[1], ARGV[1], -1) > 0 then return 0 end
        return redis.call('DEL', KEYS[1])""",
    "stock": """
        local order, total = cjson.decode(ARGV[1]), 0
        for _, item in ipairs(order.items) do
            total = total + tonumber(redis.call('HINCRBYFLOAT', KEYS[1], item.sku, item.price))
        end
        return cjson.encode({order = order.id, total = total})""",
    "ranks": """
        local top, rows = redis.call('ZREVRANGE', KEYS[1], 0, 24, 'WITHSCORES'), {}
        for i = 1, #top, 2 do rows[#rows + 1] = {name = top[i], points = tonumber(top[i + 1])} end
        return cjson.encode(rows)""",
}

BUCKET = """#!lua name=limits
redis.register_function('bucket', function(keys, args)
    local size, rate, now = tonumber(args[1]), tonumber(args[2]), tonumber(args[3])
    local state = redis.call('HMGET', keys[1], 'tokens', 'at')
    local tokens = math.min(size, (tonumber(state[1]) or size) + (now - (tonumber(state[2]) or now)) * rate)
    local allowed = tokens >= 1
    redis.call('HSET', keys[1], 'tokens', allowed and tokens - 1 or tokens, 'at', now)
    redis.call('EXPIRE', keys[1], 600)
    return {allowed and 1 or 0, math.floor(tokens)}
end)"""
CART = {"id": "c-1041", "currency": "EUR", "items": [
    {"sku": f"SKU-{n * 7919:06}", "title": f"Cotton shirt with long sleeves, size {n + 30}",
     "price": round(9.99 + n * 3.37, 2), "quantity": 1 + n % 3} for n in range(20)]}
ARTICLE = " ".join(f"{first}{last}{'.' if n % 9 == 8 else ''}" for n, (first, last) in enumerate(
    (first, last) for first in ("Re", "in", "con", "de", "pro", "trans", "sub", "ex", "in", "re") * 2
    for last in "form duce port scribe tract fer ject pose serve vert mit sist spect tain cede".split()))

# @NAME is a script's text, and @NAME.sha its digest.
SCRIPT_ARGUMENTS = {
    **{f"@{name}": text for name, text in SCRIPTS.items()},
    **{f"@{name}.sha": hashlib.sha1(text.encode()).hexdigest() for name, text in SCRIPTS.items()},
    "@bucket": BUCKET, "@cart.json": json.dumps(CART), "@article": ARTICLE,
    "@options": '{"priority":3,"attempts":5,"backoff":{"type":"exponential","delay":1000}}'}
