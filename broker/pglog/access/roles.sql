-- Creates the roles felix_append_DATABASE, felix_read_DATABASE and felix_owner_DATABASE, which have privileges in
-- this database only. With felix.isolate = on, it also revokes the privileges of Felix roles that other databases share.
-- The script can be repeated. Messages with SQLSTATE UF100 are for the user.
DO $$
DECLARE
	isolate   boolean := current_setting('felix.isolate')::boolean;
	suffix    text := current_database();
	owner     regrole := (SELECT n.nspowner FROM pg_namespace n WHERE n.nspname = 'felix');
	elsewhere oid[] := ARRAY(
		SELECT DISTINCT s.refobjid FROM pg_shdepend s JOIN pg_database d ON d.oid = s.dbid
		WHERE s.refclassid = 'pg_authid'::regclass AND d.datname <> current_database());
	kind      text;
	wanted    text;
	existing  oid;
	shared    regrole;
	routine   regprocedure;
	connected oid[];
	names     text;
BEGIN
	IF NOT pg_has_role(owner, 'USAGE') THEN
		IF isolate THEN  -- REVOKE would only warn
			RAISE EXCEPTION 'isolating the database requires the owner of the schema felix, %', owner USING ERRCODE = '42501';
		END IF;
		RETURN;
	END IF;
	-- PostgreSQL truncates names to 63 bytes, which could give two databases the same roles.
	IF octet_length(suffix) > 50 THEN
		suffix := left(encode(sha256(convert_to(suffix, 'UTF8')), 'hex'), 32);
	END IF;

	FOREACH kind IN ARRAY ARRAY['append', 'read', 'owner'] LOOP
		wanted := 'felix_' || kind || '_' || suffix;
		existing := (SELECT r.oid FROM pg_roles r WHERE r.rolname = wanted);
		IF existing IS NULL THEN
			BEGIN
				EXECUTE format('CREATE ROLE %I NOLOGIN', wanted);
			EXCEPTION WHEN insufficient_privilege THEN
				RAISE WARNING '% cannot create roles: have an administrator run CREATE ROLE %, then migrate again',
					current_user, quote_ident(wanted) USING ERRCODE = 'UF100';
				CONTINUE;
			END;
			RAISE NOTICE 'created the role %', quote_ident(wanted) USING ERRCODE = 'UF100';
		ELSIF existing = ANY (elsewhere) OR NOT has_schema_privilege(existing, 'felix', 'USAGE') AND (
			(SELECT r.rolcanlogin FROM pg_roles r WHERE r.oid = existing)
			OR EXISTS (SELECT FROM pg_auth_members m WHERE m.roleid = existing AND NOT m.admin_option)
		) THEN
			-- Adopting the role of a dropped, renamed or copied database would admit that database's users.
			names := format('the role %I already has users, or privileges in another database: drop or rename it, '
				'or isolate the other database, then migrate again', wanted);
			IF isolate THEN
				RAISE EXCEPTION '%', names USING ERRCODE = '42710';
			END IF;
			RAISE WARNING '%', names USING ERRCODE = 'UF100';
			CONTINUE;
		END IF;
		EXECUTE format('GRANT USAGE ON SCHEMA felix TO %I', wanted);
		IF kind <> 'append' THEN
			EXECUTE format('GRANT SELECT ON felix.schema_versions, felix.streams, felix.retained, felix.records TO %I', wanted);
		END IF;
		FOR routine IN SELECT p.oid FROM pg_proc p WHERE p.pronamespace = 'felix'::regnamespace
			AND (kind = 'owner' OR kind = 'append' AND p.proname IN ('append', 'append_batch'))
		LOOP
			EXECUTE format('GRANT EXECUTE ON ROUTINE %s TO %I', routine, wanted);
		END LOOP;
	END LOOP;

	connected := ARRAY(SELECT DISTINCT a.usesysid FROM pg_stat_activity a
		WHERE a.datname = current_database() AND has_schema_privilege(a.usesysid, 'felix', 'USAGE'));
	FOR shared IN SELECT r.oid FROM pg_roles r WHERE r.oid <> owner AND has_schema_privilege(r.oid, 'felix', 'USAGE') AND (
		r.rolname IN ('felix_append', 'felix_read', 'felix_owner')
		OR r.rolname ~ '^felix_(append|read|owner)_' AND NOT r.rolcanlogin AND r.oid = ANY (elsewhere)
			AND regexp_replace(r.rolname, '^felix_[a-z]+_', '') <> suffix)
	LOOP
		IF NOT isolate THEN
			RAISE WARNING 'Felix roles that all databases of this server share can use this database; to separate tenants, see --isolate'
				USING ERRCODE = 'UF100';
			RETURN;
		END IF;
		EXECUTE format('REVOKE ALL ON ALL TABLES IN SCHEMA felix FROM %s', shared);
		EXECUTE format('REVOKE ALL ON ALL FUNCTIONS IN SCHEMA felix FROM %s', shared);
		EXECUTE format('REVOKE ALL ON SCHEMA felix FROM %s', shared);
	END LOOP;
	IF isolate AND owner::text IN ('felix_append', 'felix_read', 'felix_owner') THEN
		RAISE EXCEPTION 'the server-wide role % owns the schema felix: give it another owner with REASSIGN OWNED', owner USING ERRCODE = '55000';
	END IF;
	names := (SELECT string_agg(c::regrole::text, ', ') FROM unnest(connected) c WHERE NOT has_schema_privilege(c, 'felix', 'USAGE'));
	IF names IS NOT NULL THEN
		RAISE EXCEPTION 'connected users would lose access: %; migrate without --isolate and grant them a role such as %, or disconnect them',
			names, quote_ident(wanted) USING ERRCODE = '55006';
	END IF;
END $$;
