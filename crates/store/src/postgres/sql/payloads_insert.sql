-- Follows `wanted` (references), `sent` (blocks), `cut` (their parts) and `chunks`. The update locks a payload that
-- exists, and the other inserts wait for it: ON CONFLICT sees what a removal has committed meanwhile, whatever the
-- snapshot has.
locked AS (
    INSERT INTO payloads (hash, bytes)
    SELECT DISTINCT w.hash, w.bytes FROM wanted w ORDER BY w.hash
    ON CONFLICT (hash) DO UPDATE SET bytes = excluded.bytes
    RETURNING hash
), referenced AS (
    INSERT INTO payload_references AS r (run_id, hash, shard, named, upload_epoch)
    SELECT DISTINCT w.run_id, w.hash, w.shard, w.upload_epoch IS NULL, w.upload_epoch FROM wanted w
    WHERE (w.hash IN (SELECT hash FROM locked)) IS TRUE
    ON CONFLICT (run_id, hash) DO UPDATE
        SET named = r.named OR excluded.named, upload_epoch = excluded.upload_epoch
), filled AS (
    INSERT INTO payload_blocks (hash, number, checksum, data)
    SELECT s.hash, s.number, s.checksum, s.data FROM sent s
    WHERE (s.hash IN (SELECT hash FROM locked)) IS TRUE
    ON CONFLICT DO NOTHING
    RETURNING hash, number
), parts AS MATERIALIZED (
    SELECT * FROM cut c WHERE ((c.hash, c.number) IN (SELECT hash, number FROM filled)) IS TRUE
), recipes AS (
    INSERT INTO payload_recipes (hash, number, chunks, starts, lengths)
    SELECT p.hash, p.number,
           array_agg((SELECT hold_chunks(ARRAY(SELECT chunk FROM parts), hashes, contents) FROM chunks)[p.chunk]
                     ORDER BY p.place),
           array_agg(p.start ORDER BY p.place), array_agg(p.length ORDER BY p.place)
    FROM parts p GROUP BY p.hash, p.number
)
