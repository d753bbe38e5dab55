-- Shard state: consumer groups and the values of atomic commits. Brokers reach it only through the functions below.
--
-- scope identifies the Felix stream, because several can be served from one database stream.
CREATE TABLE felix.states (
	id       bigint GENERATED ALWAYS AS IDENTITY PRIMARY KEY,
	stream   bigint NOT NULL,
	scope    text NOT NULL,
	revision bigint NOT NULL,
	checksum bigint NOT NULL,  -- of all entries; a broker reloads a cached state that does not match
	UNIQUE (stream, scope)
) WITH (fillfactor = 20);

CREATE TABLE felix.state_entries (
	state    bigint NOT NULL,
	kind     smallint NOT NULL,
	key_hash bytea NOT NULL,  -- a key can be too long for an index
	key      bytea NOT NULL,
	value    bytea,           -- null for a tombstone
	version  bigint NOT NULL,
	revision bigint NOT NULL,
	PRIMARY KEY (key_hash, kind, state)
);
CREATE INDEX ON felix.state_entries (state, revision);

-- Locks a state until the transaction ends. The lock is advisory so that an empty poll writes nothing. The stream is
-- locked first, so that an application's open transaction blocks only commands that append.
CREATE FUNCTION felix.lock_state(stream text, of_scope text, appends boolean) RETURNS void
LANGUAGE plpgsql VOLATILE SECURITY DEFINER SET search_path = pg_catalog, pg_temp SET lock_timeout = '1s' AS $$
BEGIN
	IF appends THEN
		PERFORM felix.hold(stream);
	END IF;
	PERFORM pg_advisory_xact_lock(1179408435, hashtext(stream || of_scope));
END $$;

-- Returns the entries written after a revision, or one row with a null key if there are none.
CREATE FUNCTION felix.read_state(target bigint, of_scope text, since bigint)
RETURNS TABLE (next_offset bigint, read_at timestamptz, revision bigint, checksum bigint, kind smallint, key bytea, value bytea, version bigint)
LANGUAGE plpgsql STABLE SECURITY DEFINER SET search_path = pg_catalog, pg_temp SET enable_seqscan = off SET enable_bitmapscan = off AS $$
BEGIN
	RETURN QUERY SELECT n.next_offset, statement_timestamp(), coalesce(s.revision, 0), coalesce(s.checksum, 0),
		coalesce(e.kind, 0::smallint), e.key, e.value, coalesce(e.version, 0)
	FROM felix.ends(target) n
	LEFT JOIN felix.states s ON s.stream = target AND s.scope = of_scope
	LEFT JOIN LATERAL (SELECT * FROM felix.state_entries x WHERE x.state = s.id AND x.revision > since OFFSET 0) e ON true;
END $$;

-- Changes a locked state. Tombstones are kept for 100,000 revisions.
CREATE FUNCTION felix.write_state(
	target bigint, of_scope text, old_revision bigint, new_revision bigint, new_checksum bigint,
	kinds smallint[], keys bytea[], new_values bytea[], versions bigint[]
) RETURNS void
LANGUAGE plpgsql VOLATILE SECURITY DEFINER SET search_path = pg_catalog, pg_temp SET enable_seqscan = off SET enable_bitmapscan = off AS $$
DECLARE
	state_id bigint;
BEGIN
	INSERT INTO felix.states (stream, scope, revision, checksum) VALUES (target, of_scope, new_revision, new_checksum)
		ON CONFLICT (stream, scope) DO UPDATE SET revision = new_revision, checksum = new_checksum RETURNING id INTO state_id;
	INSERT INTO felix.state_entries
		SELECT DISTINCT ON (u.kind, u.key) state_id, u.kind, sha256(u.key), u.key, u.value, u.version, new_revision
		FROM unnest(kinds, keys, new_values, versions) WITH ORDINALITY AS u(kind, key, value, version, i) ORDER BY u.kind, u.key, u.i DESC
		ON CONFLICT (key_hash, kind, state) DO UPDATE SET value = EXCLUDED.value, version = EXCLUDED.version, revision = new_revision;
	DELETE FROM felix.state_entries e
		WHERE e.state = state_id AND e.revision BETWEEN old_revision - 100000 AND new_revision - 100000 AND e.value IS NULL;
END $$;

CREATE FUNCTION felix.delete_state(target bigint, of_scope text) RETURNS void
LANGUAGE sql VOLATILE SECURITY DEFINER SET search_path = pg_catalog, pg_temp AS $$
	WITH deleted AS (DELETE FROM felix.states s WHERE s.stream = target AND s.scope = of_scope RETURNING s.id)
	DELETE FROM felix.state_entries e WHERE e.state = (SELECT id FROM deleted)
$$;

-- The new objects get the owner and grantees of felix.open_stream, so an isolated database stays isolated.
DO $$
DECLARE
	model   regprocedure := 'felix.open_stream(text, bigint)';
	owner   regrole := (SELECT p.proowner FROM pg_proc p WHERE p.oid = model);
	added   text;
	grantee regrole;
BEGIN
	EXECUTE format('ALTER TABLE felix.states OWNER TO %s', owner);
	EXECUTE format('ALTER TABLE felix.state_entries OWNER TO %s', owner);
	REVOKE ALL ON felix.states, felix.state_entries FROM PUBLIC;
	FOREACH added IN ARRAY ARRAY['lock_state', 'read_state', 'write_state', 'delete_state'] LOOP
		EXECUTE format('ALTER FUNCTION felix.%I OWNER TO %s', added, owner);
		EXECUTE format('REVOKE ALL ON FUNCTION felix.%I FROM PUBLIC', added);
		FOR grantee IN SELECT a.grantee FROM pg_proc p, aclexplode(p.proacl) a WHERE p.oid = model AND a.grantee <> 0 LOOP
			EXECUTE format('GRANT EXECUTE ON FUNCTION felix.%I TO %s', added, grantee);
		END LOOP;
	END LOOP;
END $$;
