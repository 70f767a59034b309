SELECT (p.shard[i], p.epoch[i]) IN (SELECT * FROM fence) AS owned,
       x.stored,
       x.run_id IN (SELECT run_id FROM added) AS inserted,
       (SELECT j.seq = p.seq[i] AND j.events = p.events[i] FROM journal j
        WHERE j.run_id = x.run_id AND j.after = x.after) IS TRUE AS same,
       (SELECT s.epoch FROM shards s WHERE s.shard = p.shard[i]) AS current,
