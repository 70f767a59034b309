SELECT l.owned,
       l.stored,
       l.run_id IN (SELECT a.run_id FROM added a) AS inserted,
       CASE WHEN l.stored > l.after THEN EXISTS (
           SELECT FROM journal j
           WHERE j.run_id = l.run_id AND j.after = l.after AND j.seq = l.seq
             AND j.events = l.events)
       ELSE false END AS same,
       CASE WHEN NOT l.owned THEN (
           SELECT s.epoch FROM shards s WHERE s.shard = l.shard) END AS current,
