WITH p AS NOT MATERIALIZED (
    SELECT $1::smallint[] AS shard, $2::bigint[] AS epoch, $3::uuid[] AS run_id, $4::bigint[] AS after,
           $5::bigint[] AS seq, $6::bytea[] AS events, $7::smallint[] AS status, $8::int[] AS round,
           $9::timestamptz[] AS created_at, $10::timestamptz[] AS completed_at, $11::timestamptz[] AS wake_at,
           $12::text[] AS labels, $13::bigint AS me, $14::smallint[] AS wait_kinds, $15::text[] AS waits,
           $16::boolean[] AS is_certain, $17::float8[] AS tokens, $18::float8[] AS input_tokens,
           $19::float8[] AS output_tokens, $20::float8[] AS cost, $21::text[] AS plan, $22::text[] AS model,
           $23::text[] AS models, $24::text[] AS code_version
), x AS NOT MATERIALIZED (
    SELECT *, coalesce((SELECT j.seq FROM journal j WHERE j.run_id = u.run_id
                        ORDER BY j.after DESC LIMIT 1), 0) AS stored
    FROM (SELECT generate_subscripts($3, 1) AS i, unnest($3) AS run_id, unnest($4) AS after) u
),
