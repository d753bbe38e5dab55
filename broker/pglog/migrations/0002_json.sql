-- Overloads that append JSON as UTF-8 text.
--
-- Their first parameter is a domain so that existing calls with an untyped payload, such as
-- felix.append('orders', $1), do not become ambiguous. PostgreSQL prefers text to the domain and therefore
-- chooses the bytea function unless the payload is known to be JSON.
CREATE DOMAIN felix.stream_name AS pg_catalog.text;

CREATE FUNCTION felix.append(stream felix.stream_name, payload jsonb) RETURNS bigint
LANGUAGE sql VOLATILE SET search_path = pg_catalog, pg_temp AS $$
	SELECT felix.append(stream::text, convert_to(payload::text, 'UTF8'))
$$;

CREATE FUNCTION felix.append(stream felix.stream_name, payload json) RETURNS bigint
LANGUAGE sql VOLATILE SET search_path = pg_catalog, pg_temp AS $$
	SELECT felix.append(stream::text, convert_to(payload::text, 'UTF8'))
$$;

CREATE FUNCTION felix.append_batch(stream felix.stream_name, payloads jsonb[]) RETURNS bigint
LANGUAGE sql VOLATILE SET search_path = pg_catalog, pg_temp AS $$
	SELECT felix.append_batch(stream::text,
		ARRAY(SELECT convert_to(u.p::text, 'UTF8') FROM unnest(payloads) WITH ORDINALITY AS u(p, i) ORDER BY u.i))
$$;

-- Each overload gets the owner and grantees of the function that it calls.
DO $$
DECLARE
	added   text;
	called  regprocedure;
	owner   regrole;
	grantee regrole;
BEGIN
	FOR added, called IN VALUES
		('felix.append(felix.stream_name, jsonb)', 'felix.append(text, bytea)'),
		('felix.append(felix.stream_name, json)', 'felix.append(text, bytea)'),
		('felix.append_batch(felix.stream_name, jsonb[])', 'felix.append_batch(text, bytea[])')
	LOOP
		SELECT p.proowner INTO owner FROM pg_proc p WHERE p.oid = called;
		EXECUTE format('ALTER FUNCTION %s OWNER TO %s', added, owner);
		EXECUTE format('REVOKE ALL ON FUNCTION %s FROM PUBLIC', added);
		FOR grantee IN SELECT a.grantee FROM pg_proc p, aclexplode(p.proacl) a WHERE p.oid = called AND a.grantee <> 0 LOOP
			EXECUTE format('GRANT EXECUTE ON FUNCTION %s TO %s', added, grantee);
		END LOOP;
	END LOOP;
	EXECUTE format('ALTER DOMAIN felix.stream_name OWNER TO %s', owner);
END $$;
