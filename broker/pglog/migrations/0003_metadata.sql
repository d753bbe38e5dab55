-- Keys, headers and publishers of records, and append times that never decrease within a stream.

-- Neither the columns nor the constraint scan or rewrite the table. docs/internals/formats/metadata.md has the
-- encoding of headers. The constraint ensures that a record fits an event frame with its metadata.
ALTER TABLE felix.records ADD COLUMN key bytea, ADD COLUMN headers bytea, ADD COLUMN publisher bytea,
	ADD CONSTRAINT records_metadata_check CHECK (coalesce(key, headers, publisher) IS NULL
		OR octet_length(payload) + coalesce(octet_length(key), 0) + coalesce(octet_length(headers), 0) <= 16776192) NOT VALID;

-- felix.ends with the time of the newest record.
CREATE FUNCTION felix.tail(target bigint) RETURNS TABLE (next_offset bigint, total bigint, at timestamptz)
LANGUAGE sql STABLE AS $$
	SELECT greatest(s.lowest, t.oldest_offset, r.log_offset + 1), greatest(t.bytes, r.total, 0), r.at
	FROM felix.streams s LEFT JOIN felix.retained t ON t.stream = s.id
	LEFT JOIN LATERAL (SELECT q.log_offset, q.total, q.at FROM felix.records q WHERE q.stream = s.id ORDER BY q.log_offset DESC LIMIT 1) r ON true
	WHERE s.id = target
$$;

CREATE OR REPLACE FUNCTION felix.append(stream text, payload bytea) RETURNS bigint
LANGUAGE plpgsql VOLATILE SECURITY DEFINER SET search_path = pg_catalog, pg_temp SET enable_seqscan = off SET enable_bitmapscan = off AS $$
DECLARE
	target bigint;
	first  bigint;
	before bigint;
	size   bigint := octet_length(payload);
	stamp  timestamptz;
BEGIN
	IF size IS NULL THEN
		RAISE EXCEPTION 'felix: the payload is null' USING ERRCODE = '22004';
	ELSIF size > 16777192 THEN
		RAISE EXCEPTION 'felix: a record of % bytes is too large: at most 16777192', size USING ERRCODE = 'UF001';
	END IF;
	target := felix.hold(append.stream);
	SELECT e.next_offset, e.total, greatest(e.at, clock_timestamp()) INTO first, before, stamp FROM felix.tail(target) e;
	INSERT INTO felix.records VALUES (target, first, stamp, append.payload, before + size) ON CONFLICT DO NOTHING;
	PERFORM felix.hint(target);
	RETURN first;
END $$;

CREATE OR REPLACE FUNCTION felix.append_batch(stream text, payloads bytea[]) RETURNS bigint
LANGUAGE plpgsql VOLATILE SECURITY DEFINER SET search_path = pg_catalog, pg_temp SET enable_seqscan = off SET enable_bitmapscan = off AS $$
DECLARE
	target  bigint;
	first   bigint;
	before  bigint;
	n       integer := cardinality(payloads);
	size    bigint;
	largest bigint;
	missing boolean;
	stamp  timestamptz;
BEGIN
	IF coalesce(n, 0) = 0 THEN
		RAISE EXCEPTION 'felix: the batch is empty' USING ERRCODE = '22023';
	END IF;
	SELECT sum(octet_length(p)), max(octet_length(p)), bool_or(p IS NULL) INTO size, largest, missing FROM unnest(payloads) p;
	IF missing THEN
		RAISE EXCEPTION 'felix: a payload is null' USING ERRCODE = '22004';
	ELSIF largest > 16777192 THEN
		RAISE EXCEPTION 'felix: a record of % bytes is too large: at most 16777192', largest USING ERRCODE = 'UF001';
	END IF;
	target := felix.hold(append_batch.stream);
	SELECT e.next_offset, e.total, greatest(e.at, clock_timestamp()) INTO first, before, stamp FROM felix.tail(target) e;
	INSERT INTO felix.records
		SELECT target, first + u.i - 1, stamp, u.p, before + sum(octet_length(u.p)) OVER (ORDER BY u.i)
		FROM unnest(payloads) WITH ORDINALITY AS u(p, i) ON CONFLICT DO NOTHING;
	PERFORM felix.hint(target);
	RETURN first;
END $$;

-- Returns content behind its length as a varint.
CREATE FUNCTION felix.with_length(content bytea) RETURNS bytea
LANGUAGE plpgsql IMMUTABLE SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	n      integer := octet_length(content);
	prefix bytea := '';
BEGIN
	WHILE n > 127 LOOP
		prefix := prefix || set_byte('0', 0, n % 128 + 128);
		n := n / 128;
	END LOOP;
	RETURN prefix || set_byte('0', 0, n) || content;
END $$;

-- Validates and encodes a JSON object of headers. Returns NULL if there are none.
CREATE FUNCTION felix.encode_headers(headers jsonb) RETURNS bytea
LANGUAGE plpgsql STABLE STRICT SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	label   bytea;
	content bytea;
	n       integer := 0;
	size    bigint := 0;
	encoded bytea := '';
BEGIN
	IF jsonb_typeof(headers) <> 'object' THEN
		RAISE EXCEPTION 'felix: headers must be a JSON object' USING ERRCODE = '22023';
	END IF;
	FOR label, content IN SELECT convert_to(h.key, 'UTF8'), convert_to(h.value, 'UTF8') FROM jsonb_each_text(headers) h LOOP
		IF label = '' OR content IS NULL THEN
			RAISE EXCEPTION 'felix: a header has an empty name or a null value' USING ERRCODE = '22023';
		END IF;
		n := n + 1;
		size := size + octet_length(label) + octet_length(content);
		IF n > 64 OR size > 65536 OR octet_length(label) > 255 THEN
			RAISE EXCEPTION 'felix: a record can have 64 headers of 65536 bytes in total, with names of up to 255 bytes' USING ERRCODE = 'UF001';
		END IF;
		encoded := encoded || felix.with_length(label) || felix.with_length(content);
	END LOOP;
	RETURN nullif(encoded, '');
END $$;

-- The key has no default, which would make calls with two arguments ambiguous.
CREATE FUNCTION felix.append(stream text, payload bytea, key bytea, headers jsonb DEFAULT NULL) RETURNS bigint
LANGUAGE plpgsql VOLATILE SECURITY DEFINER SET search_path = pg_catalog, pg_temp SET enable_seqscan = off SET enable_bitmapscan = off AS $$
DECLARE
	target  bigint;
	first   bigint;
	before  bigint;
	stamp   timestamptz;
	encoded bytea := felix.encode_headers(headers);
	size    bigint := octet_length(payload)::bigint + coalesce(octet_length(key), 0) + coalesce(octet_length(encoded), 0);
BEGIN
	IF size IS NULL THEN
		RAISE EXCEPTION 'felix: the payload is null' USING ERRCODE = '22004';
	ELSIF octet_length(key) > 65535 THEN
		RAISE EXCEPTION 'felix: a key of % bytes is too large: at most 65535', octet_length(key) USING ERRCODE = 'UF001';
	ELSIF size > 16776192 THEN
		RAISE EXCEPTION 'felix: a record of % bytes with its key and headers is too large: at most 16776192', size USING ERRCODE = 'UF001';
	END IF;
	target := felix.hold(append.stream);
	SELECT e.next_offset, e.total, greatest(e.at, clock_timestamp()) INTO first, before, stamp FROM felix.tail(target) e;
	INSERT INTO felix.records VALUES (target, first, stamp, append.payload, before + octet_length(append.payload), append.key, encoded)
		ON CONFLICT DO NOTHING;
	PERFORM felix.hint(target);
	RETURN first;
END $$;

CREATE FUNCTION felix.append(stream text, payload bytea, key text, headers jsonb DEFAULT NULL) RETURNS bigint
LANGUAGE sql VOLATILE SET search_path = pg_catalog, pg_temp AS $$
	SELECT felix.append(stream::text, payload, convert_to(key, 'UTF8'), headers)
$$;

CREATE FUNCTION felix.append(stream felix.stream_name, payload jsonb, key text, headers jsonb DEFAULT NULL) RETURNS bigint
LANGUAGE sql VOLATILE SET search_path = pg_catalog, pg_temp AS $$
	SELECT felix.append(stream::text, convert_to(payload::text, 'UTF8'), convert_to(key, 'UTF8'), headers)
$$;

CREATE FUNCTION felix.append(stream felix.stream_name, payload json, key text, headers jsonb DEFAULT NULL) RETURNS bigint
LANGUAGE sql VOLATILE SET search_path = pg_catalog, pg_temp AS $$
	SELECT felix.append(stream::text, convert_to(payload::text, 'UTF8'), convert_to(key, 'UTF8'), headers)
$$;

-- felix.publish with a key and headers for each record, and a publisher for each batch. Each may be NULL.
CREATE FUNCTION felix.publish(
	stream text, idempotent boolean[], producers bigint[], sequences bigint[], digests bigint[], counts integer[], payloads bytea[],
	keys bytea[], headers bytea[], publishers bytea[]
) RETURNS TABLE (log_offset bigint, outcome text, expected bigint)
LANGUAGE plpgsql VOLATILE SECURITY DEFINER SET search_path = pg_catalog, pg_temp SET enable_seqscan = off SET enable_bitmapscan = off SET lock_timeout = '1s' AS $$
DECLARE
	target bigint;
	next   bigint;
	first  bigint;
	before bigint;
	stamp  timestamptz;
	taken  integer[] := '{}';  -- for each record, its batch if that is appended
	known  felix.producers;
	behind bigint;
	held   integer;
BEGIN
	target := felix.hold(publish.stream);
	SELECT e.next_offset, e.total, greatest(e.at, clock_timestamp()) INTO first, before, stamp FROM felix.tail(target) e;
	next := first;
	FOR i IN 1 .. cardinality(counts) LOOP
		log_offset := next;
		outcome := 'appended';
		expected := NULL;
		IF idempotent[i] THEN
			SELECT p.* INTO known FROM felix.producers p WHERE p.stream = target AND p.producer = producers[i];
			IF NOT FOUND THEN
				IF sequences[i] <> 0 THEN
					outcome := 'unknown';
				ELSE
					INSERT INTO felix.producers VALUES
						(target, producers[i], 1, ARRAY[next], ARRAY[counts[i]], ARRAY[digests[i]], next);
				END IF;
			ELSIF sequences[i] > known.next_sequence THEN
				outcome := 'gap';
				expected := known.next_sequence;
			ELSIF sequences[i] = known.next_sequence THEN
				held := greatest(cardinality(known.offsets) - 62, 1);  -- 64 are remembered, this one included
				UPDATE felix.producers p SET next_sequence = p.next_sequence + 1, used = next,
					offsets = p.offsets[held:] || next, counts = p.counts[held:] || publish.counts[i],
					digests = p.digests[held:] || publish.digests[i]
					WHERE p.stream = target AND p.producer = producers[i];
			ELSE
				behind := known.next_sequence - sequences[i];
				held := cardinality(known.offsets) - behind + 1;
				IF held < 1 THEN
					outcome := 'expired';
				ELSE
					log_offset := known.offsets[held];
					outcome := CASE WHEN known.counts[held] = counts[i] AND known.digests[held] = digests[i]
						THEN 'repeated' ELSE 'reused' END;
				END IF;
			END IF;
		END IF;
		IF outcome = 'appended' THEN
			next := next + counts[i];
		END IF;
		taken := taken || array_fill(CASE WHEN outcome = 'appended' THEN i END, ARRAY[counts[i]]);
		RETURN NEXT;
	END LOOP;
	IF next > first THEN
		INSERT INTO felix.records
			SELECT target, first + row_number() OVER w - 1, stamp, u.p, before + sum(octet_length(u.p)) OVER w, u.k, u.h, publishers[u.batch]
			FROM unnest(payloads, keys, publish.headers, taken) WITH ORDINALITY AS u(p, k, h, batch, n)
			WHERE u.batch IS NOT NULL WINDOW w AS (ORDER BY u.n) ON CONFLICT DO NOTHING;
		PERFORM felix.hint(target);
	END IF;
END $$;

-- Each new function gets the owner and grantees of its counterpart.
DO $$
DECLARE
	added   text;
	called  regprocedure;
	owner   regrole;
	grantee regrole;
BEGIN
	FOR added, called IN VALUES
		('felix.append(text, bytea, bytea, jsonb)', 'felix.append(text, bytea)'),
		('felix.append(text, bytea, text, jsonb)', 'felix.append(text, bytea)'),
		('felix.append(felix.stream_name, jsonb, text, jsonb)', 'felix.append(text, bytea)'),
		('felix.append(felix.stream_name, json, text, jsonb)', 'felix.append(text, bytea)'),
		('felix.tail(bigint)', 'felix.ends(bigint)'),
		('felix.with_length(bytea)', 'felix.ends(bigint)'),
		('felix.encode_headers(jsonb)', 'felix.ends(bigint)'),
		('felix.publish(text, boolean[], bigint[], bigint[], bigint[], integer[], bytea[], bytea[], bytea[], bytea[])',
			'felix.publish(text, boolean[], bigint[], bigint[], bigint[], integer[], bytea[])')
	LOOP
		SELECT p.proowner INTO owner FROM pg_proc p WHERE p.oid = called;
		EXECUTE format('ALTER FUNCTION %s OWNER TO %s', added, owner);
		EXECUTE format('REVOKE ALL ON FUNCTION %s FROM PUBLIC', added);
		FOR grantee IN SELECT a.grantee FROM pg_proc p, aclexplode(p.proacl) a WHERE p.oid = called AND a.grantee <> 0 LOOP
			EXECUTE format('GRANT EXECUTE ON FUNCTION %s TO %s', added, grantee);
		END LOOP;
	END LOOP;
END $$;
