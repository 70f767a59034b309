, wanted AS MATERIALIZED (
    SELECT w.*, NULL::bigint AS upload_epoch
    FROM unnest($24::uuid[], $25::smallint[], $26::bytea[], $27::bigint[]) AS w (run_id, shard, hash, bytes)
    WHERE (w.run_id IN (SELECT a.run_id FROM added a)) IS TRUE
), sent AS (
    SELECT unnest($28::bytea[]) AS hash, unnest($29::bigint[]) AS number,
           unnest($30::bigint[]) AS checksum, unnest($31::bytea[]) AS data
),
