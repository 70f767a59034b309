WITH x AS MATERIALIZED (
    SELECT *
    FROM unnest($1::smallint[], $2::bigint[], $3::uuid[], $4::bigint[], $5::bigint[], $6::bytea[],
                $7::smallint[], $8::int[], $9::timestamptz[], $10::timestamptz[],
                $11::timestamptz[], $12::text[], $14::smallint[], $15::text[], $16::boolean[],
                $17::float8[], $18::float8[], $19::float8[], $20::float8[], $21::text[], $22::text[],
                $23::text[], $24::text[])
         WITH ORDINALITY AS x (shard, epoch, run_id, after, seq, events,
                               status, round, created_at, completed_at, wake_at, labels, wait_kinds,
                               waits, is_certain, tokens, input_tokens, output_tokens, cost, plan,
                               model, models, code_version, place)
),
