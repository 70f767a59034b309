
ended AS MATERIALIZED (
    SELECT r.run_id FROM runs r
    WHERE r.run_id IN (SELECT run_id FROM x WHERE after > 0) AND r.status >= 10
    FOR SHARE
), looked AS MATERIALIZED (
    SELECT x.*,
           (x.shard, x.epoch) IN (SELECT f.shard, f.epoch FROM fence f) AS owned,
           coalesce((SELECT j.seq FROM journal j WHERE j.run_id = x.run_id
                     ORDER BY j.after DESC LIMIT 1), 0) AS stored,
           x.after = 0 AND (SELECT true FROM erased_runs m WHERE m.run_id = x.run_id) IS NULL
               OR r.status < 10
               OR x.run_id IN (SELECT e.run_id FROM ended e) AS is_there,
           x.after > 0 AND (x.status >= 10 OR NOT x.is_certain OR r.certain_seq IS DISTINCT FROM r.seq
               OR (r.status, r.round, r.completed_at, r.wake_at, r.waits)
                  IS DISTINCT FROM (x.status, x.round, x.completed_at, x.wake_at, x.waits::jsonb)
              ) AS differs,
           x.after > 0 AND r.code_version IS DISTINCT FROM x.code_version AS has_new_version
    FROM x LEFT JOIN runs r ON r.run_id = x.run_id AND x.after > 0
), added AS (
    INSERT INTO journal (run_id, after, seq, epoch, incarnation, events)
    SELECT l.run_id, l.after, l.seq, l.epoch, $13::bigint, l.events
    FROM looked l
    WHERE l.owned AND l.stored = l.after AND l.is_there
    ON CONFLICT DO NOTHING
    RETURNING run_id
), created AS (
    INSERT INTO runs (run_id, shard, status, round, seq, created_at, completed_at, wake_at, labels,
                      wait_kinds, waits, certain_seq, tokens, input_tokens, output_tokens, cost, plan,
                      model, models, code_version)
    SELECT l.run_id, l.shard, l.status, l.round, l.seq, l.created_at, l.completed_at, l.wake_at,
           coalesce(l.labels, '{}')::jsonb, l.wait_kinds, l.waits::jsonb,
           CASE WHEN l.is_certain THEN l.seq END, l.tokens, l.input_tokens, l.output_tokens, l.cost,
           l.plan, l.model, l.models::jsonb, l.code_version
    FROM looked l
    WHERE l.after = 0 AND (l.run_id IN (SELECT a.run_id FROM added a)) IS TRUE
), changed AS (
    -- A new version alone changes no column that an index has, so that no index is written for it.
    UPDATE runs r
    SET status = l.status, round = l.round, completed_at = l.completed_at,
        wake_at = l.wake_at, wait_kinds = l.wait_kinds, waits = l.waits::jsonb, history = NULL,
        seq = CASE WHEN l.differs THEN l.seq ELSE r.seq END,
        certain_seq = CASE WHEN NOT l.differs THEN r.seq WHEN l.is_certain THEN l.seq END, tokens = l.tokens,
        input_tokens = l.input_tokens, output_tokens = l.output_tokens, cost = l.cost, plan = l.plan,
        model = l.model, models = l.models::jsonb, code_version = l.code_version
    FROM looked l
    WHERE (l.differs OR l.has_new_version) AND (l.run_id IN (SELECT a.run_id FROM added a)) IS TRUE
      AND r.run_id = l.run_id
)
