, wanted AS MATERIALIZED (
    SELECT w.*, NULL::bigint AS upload_epoch
    FROM unnest($25::uuid[], $26::smallint[], $27::bytea[], $28::bigint[]) AS w (run_id, shard, hash, bytes)
    WHERE (w.run_id IN (SELECT a.run_id FROM added a)) IS TRUE
), sent AS (
    SELECT unnest($29::bytea[]) AS hash, unnest($30::bigint[]) AS number,
           unnest($31::bigint[]) AS checksum, unnest($32::bytea[]) AS data
), cut AS (
    SELECT * FROM unnest($33::bytea[], $34::bigint[], $35::int[], $36::int[], $37::int[])
         WITH ORDINALITY AS c (hash, number, chunk, start, length, place)
), chunks AS (
    SELECT $38::bytea[] AS hashes, $39::bytea[] AS contents
),
