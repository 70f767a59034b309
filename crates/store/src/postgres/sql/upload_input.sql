WITH fence AS MATERIALIZED (
    SELECT s.epoch FROM shards s WHERE s.shard = $1 AND s.epoch = $2 AND s.incarnation = $3 FOR SHARE
), wanted AS MATERIALIZED (
    SELECT w.*, f.epoch AS upload_epoch
    FROM fence f,
         unnest($4::uuid[], $5::smallint[], $6::bytea[], $7::bigint[]) AS w (run_id, shard, hash, bytes)
), sent AS (
    SELECT unnest($8::bytea[]) AS hash, unnest($9::bigint[]) AS number,
           unnest($10::bigint[]) AS checksum, unnest($11::bytea[]) AS data
), cut AS (
    SELECT * FROM unnest($12::bytea[], $13::bigint[], $14::int[], $15::int[], $16::int[])
         WITH ORDINALITY AS c (hash, number, chunk, start, length, place)
), chunks AS (
    SELECT $17::bytea[] AS hashes, $18::bytea[] AS contents
),
