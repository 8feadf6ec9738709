--
-- PostgreSQL database dump
--


-- Dumped from database version 15.18 (Debian 15.18-0+deb12u1)
-- Dumped by pg_dump version 15.18 (Debian 15.18-0+deb12u1)

SET statement_timeout = 0;
SET lock_timeout = 0;
SET idle_in_transaction_session_timeout = 0;
SET client_encoding = 'UTF8';
SET standard_conforming_strings = on;
SELECT pg_catalog.set_config('search_path', '', false);
SET check_function_bodies = false;
SET xmloption = content;
SET client_min_messages = warning;
SET row_security = off;

--
-- Name: d_commit_1(bigint, bigint, bigint, bigint, bigint, bigint[], integer[], bigint[], text[], bigint[], bigint[], text[], text[], bigint[], bigint[], bigint[], text[], bigint[], text[], integer[], text[], text[], text[], text[], text[]); Type: FUNCTION; Schema: public; Owner: -
--

CREATE FUNCTION public.d_commit_1(session_id bigint, this_seq bigint, last_seq bigint, witness_id bigint, witness_seq bigint, lock_id bigint[], lock_exclusive integer[], read_table bigint[], read_key text[], read_version bigint[], count_table bigint[], count_from text[], count_to text[], count_rows bigint[], clear_table bigint[], delete_table bigint[], delete_key text[], put_table bigint[], put_key text[], put_slot integer[], put_value text[], put_kind text[], put_name text[], put_element text[], put_state text[]) RETURNS bigint
    LANGUAGE plpgsql
    SET enable_seqscan TO 'off'
    SET enable_hashjoin TO 'off'
    SET enable_mergejoin TO 'off'
    SET enable_bitmapscan TO 'off'
    SET jit TO 'off'
    SET plan_cache_mode TO 'force_generic_plan'
    AS $$
DECLARE
	new_version bigint;
	found_rows bigint;
	unused text;
BEGIN
	IF current_setting('synchronous_commit') IN ('off', 'local') THEN
		PERFORM set_config('synchronous_commit', 'on', true);
	END IF;
	IF witness_id <> 0 THEN
		IF NOT EXISTS (SELECT FROM d_sessions WHERE id = witness_id AND applied >= witness_seq) THEN
			RETURN -1;
		END IF;
	END IF;
	FOR i IN 1 .. cardinality(lock_id) LOOP -- an assignment costs less than PERFORM
		IF lock_exclusive[i] = 1 THEN
			unused := pg_advisory_xact_lock(lock_id[i] # ('d_sessions'::regclass::bigint << 31))::text;
		ELSE
			unused := pg_advisory_xact_lock_shared(lock_id[i] # ('d_sessions'::regclass::bigint << 31))::text;
		END IF;
	END LOOP;

	IF EXISTS (SELECT FROM (SELECT unnest(read_table) t, unnest(read_key) k, unnest(read_version) v) r
		WHERE r.v <> coalesce((SELECT version FROM d_rows WHERE table_id = r.t AND key = decode(r.k, 'hex')), 0)) THEN
		RETURN coalesce((SELECT 0 FROM d_sessions WHERE id = session_id AND applied = last_seq), -1);
	END IF;
	FOR i IN 1 .. cardinality(count_table) LOOP
		IF count_to[i] IS NULL THEN
			SELECT count(*) INTO found_rows FROM (SELECT FROM d_rows WHERE table_id = count_table[i]
				AND key >= decode(count_from[i], 'hex') LIMIT count_rows[i] + 1) page;
		ELSE
			SELECT count(*) INTO found_rows FROM (SELECT FROM d_rows WHERE table_id = count_table[i]
				AND key >= decode(count_from[i], 'hex') AND key < decode(count_to[i], 'hex') LIMIT count_rows[i] + 1) page;
		END IF;
		IF found_rows <> count_rows[i] THEN
			RETURN 0;
		END IF;
	END LOOP;

	UPDATE d_sessions SET seq = this_seq, applied = this_seq, version = nextval('d_versions'), used = now()
		WHERE id = session_id AND seq < this_seq AND applied = last_seq RETURNING version INTO new_version;
	IF NOT FOUND THEN
		RETURN -1;
	END IF;

	FOR i IN 1 .. cardinality(clear_table) LOOP
		DELETE FROM d_rows WHERE table_id = clear_table[i];
	END LOOP;
	IF cardinality(delete_table) > 0 THEN
		DELETE FROM d_rows WHERE ctid = ANY (ARRAY(
			SELECT (SELECT ctid FROM d_rows WHERE table_id = d.t AND key = decode(d.k, 'hex'))
			FROM unnest(delete_table, delete_key) d(t, k)));
	END IF;
	INSERT INTO d_rows (table_id, key, slot, version, value, kind, name, element, state)
		SELECT p.t, decode(p.k, 'hex'), p.s, new_version, decode(p.v, 'hex'),
			convert_from(decode(p.kind, 'hex'), 'UTF8'), convert_from(decode(p.name, 'hex'), 'UTF8'),
			convert_from(decode(p.element, 'hex'), 'UTF8')::jsonb, convert_from(decode(p.state, 'hex'), 'UTF8')::jsonb
		FROM (SELECT unnest(put_table) t, unnest(put_key) k, unnest(put_slot) s, unnest(put_value) v,
			unnest(put_kind) kind, unnest(put_name) AS name, unnest(put_element) element, unnest(put_state) state) p
		ON CONFLICT (table_id, key) DO UPDATE SET version = excluded.version, value = excluded.value, state = excluded.state;
	RETURN new_version;
END $$;


--
-- Name: d_commit_2(bigint, bigint, bigint, bigint, bigint, bigint[], integer[], bigint[], bytea[], bigint[], bigint[], bytea[], bytea[], bigint[], bigint[], bigint[], bytea[], bigint[], bytea[], integer[], bytea[], text[], text[], text[], text[]); Type: FUNCTION; Schema: public; Owner: -
--

CREATE FUNCTION public.d_commit_2(session_id bigint, this_seq bigint, last_seq bigint, witness_id bigint, witness_seq bigint, lock_id bigint[], lock_exclusive integer[], read_table bigint[], read_key bytea[], read_version bigint[], count_table bigint[], count_from bytea[], count_to bytea[], count_rows bigint[], clear_table bigint[], delete_table bigint[], delete_key bytea[], put_table bigint[], put_key bytea[], put_slot integer[], put_value bytea[], put_kind text[], put_name text[], put_element text[], put_state text[]) RETURNS bigint
    LANGUAGE plpgsql
    SET enable_seqscan TO 'off'
    SET enable_bitmapscan TO 'off'
    SET jit TO 'off'
    SET plan_cache_mode TO 'force_generic_plan'
    AS $$
DECLARE
	new_version bigint;
	n bigint;
	conflict boolean;
	unused boolean;
BEGIN
	IF current_setting('synchronous_commit') IN ('off', 'local') THEN
		PERFORM set_config('synchronous_commit', 'on', true);
	END IF;
	IF witness_id <> 0 THEN
		PERFORM FROM "public".d_sessions WHERE id = witness_id AND applied >= witness_seq;
		IF NOT FOUND THEN
			RETURN -1;
		END IF;
	END IF;
	FOR i IN 1 .. coalesce(cardinality(lock_id), 0) LOOP -- an assignment costs less than PERFORM
		unused := CASE WHEN lock_exclusive[i] = 1 THEN pg_advisory_xact_lock(lock_id[i] # ('"public".d_sessions'::regclass::bigint << 31)) IS NULL
			ELSE pg_advisory_xact_lock_shared(lock_id[i] # ('"public".d_sessions'::regclass::bigint << 31)) IS NULL END;
	END LOOP;

	IF cardinality(read_table) <= 3 THEN
		FOR i IN 1 .. cardinality(read_table) LOOP
			SELECT version INTO n FROM "public".d_rows WHERE table_id = read_table[i] AND key = read_key[i];
			conflict := conflict OR coalesce(n, 0) <> read_version[i];
		END LOOP;
	ELSE
		conflict := EXISTS (SELECT FROM (SELECT unnest(read_table) t, unnest(read_key) k, unnest(read_version) v) r
			WHERE r.v <> coalesce((SELECT version FROM "public".d_rows WHERE table_id = r.t AND key = r.k), 0));
	END IF;
	IF conflict THEN
		RETURN coalesce((SELECT 0 FROM "public".d_sessions WHERE id = session_id AND applied = last_seq), -1);
	END IF;
	IF count_table IS NOT NULL THEN
		FOR i IN 1 .. cardinality(count_table) LOOP
			IF count_to[i] IS NULL THEN
				SELECT count(*) INTO n FROM (SELECT FROM "public".d_rows WHERE table_id = count_table[i]
					AND key >= count_from[i] LIMIT count_rows[i] + 1) page;
			ELSE
				SELECT count(*) INTO n FROM (SELECT FROM "public".d_rows WHERE table_id = count_table[i]
					AND key >= count_from[i] AND key < count_to[i] LIMIT count_rows[i] + 1) page;
			END IF;
			IF n <> count_rows[i] THEN
				RETURN 0;
			END IF;
		END LOOP;
	END IF;

	new_version := nextval('"public".d_versions');
	UPDATE "public".d_sessions SET seq = this_seq, applied = this_seq, version = new_version, used = now()
		WHERE id = session_id AND seq < this_seq AND applied = last_seq;
	IF NOT FOUND THEN
		RETURN -1;
	END IF;

	IF clear_table IS NOT NULL THEN
		DELETE FROM "public".d_rows WHERE table_id = ANY (clear_table);
	END IF;
	IF delete_table IS NOT NULL THEN
		DELETE FROM "public".d_rows WHERE ctid = ANY (ARRAY(
			SELECT (SELECT ctid FROM "public".d_rows WHERE table_id = d.t AND key = d.k)
			FROM (SELECT unnest(delete_table) t, unnest(delete_key) k) d));
	END IF;
	IF cardinality(put_table) = 1 THEN
		UPDATE "public".d_rows SET typed = NULL, version = new_version, value = put_value[1], state = put_state[1]::jsonb
			WHERE table_id = put_table[1] AND key = put_key[1];
		IF FOUND THEN
			RETURN new_version;
		END IF;
	END IF;
	INSERT INTO "public".d_rows (table_id, key, slot, version, value, kind, name, element, state)
		SELECT unnest(put_table), unnest(put_key), unnest(put_slot), new_version, unnest(put_value),
			unnest(put_kind), unnest(put_name), unnest(put_element)::jsonb, unnest(put_state)::jsonb
		ON CONFLICT (table_id, key) DO UPDATE SET typed = NULL, version = excluded.version, value = excluded.value, state = excluded.state;
	RETURN new_version;
END $$;


SET default_tablespace = '';

SET default_table_access_method = heap;

--
-- Name: d_rows; Type: TABLE; Schema: public; Owner: -
--

CREATE TABLE public.d_rows (
    table_id bigint NOT NULL,
    key bytea NOT NULL,
    slot integer NOT NULL,
    version bigint NOT NULL,
    value bytea NOT NULL,
    kind text,
    name text,
    element jsonb,
    state jsonb,
    typed jsonb
)
WITH (fillfactor='70');


--
-- Name: d_elements; Type: VIEW; Schema: public; Owner: -
--

CREATE VIEW public.d_elements AS
 SELECT d_rows.kind,
    d_rows.name AS key,
    d_rows.element,
    d_rows.state AS value
   FROM public.d_rows
  WHERE ((d_rows.kind IS NOT NULL) AND (d_rows.element IS NOT NULL));


--
-- Name: d_elements_v2; Type: VIEW; Schema: public; Owner: -
--

CREATE VIEW public.d_elements_v2 AS
 SELECT e.kind,
    e.name AS key,
    COALESCE(
        CASE
            WHEN ((e.typed ->> 'version'::text) = (e.version)::text) THEN (e.typed -> 'element'::text)
            ELSE NULL::jsonb
        END, e.element) AS element,
    COALESCE(
        CASE
            WHEN ((e.typed ->> 'version'::text) = (e.version)::text) THEN (e.typed -> 'state'::text)
            ELSE NULL::jsonb
        END, e.state) AS value
   FROM public.d_rows e
  WHERE ((e.kind IS NOT NULL) AND (e.element IS NOT NULL));


--
-- Name: d_entities; Type: VIEW; Schema: public; Owner: -
--

CREATE VIEW public.d_entities AS
 SELECT d_rows.kind,
    d_rows.name AS key,
    d_rows.state
   FROM public.d_rows
  WHERE ((d_rows.kind IS NOT NULL) AND (d_rows.element IS NULL));


--
-- Name: d_entities_v2; Type: VIEW; Schema: public; Owner: -
--

CREATE VIEW public.d_entities_v2 AS
 SELECT e.kind,
    e.name AS key,
    COALESCE(
        CASE
            WHEN ((e.typed ->> 'version'::text) = (e.version)::text) THEN (e.typed -> 'state'::text)
            ELSE NULL::jsonb
        END, e.state) AS state
   FROM public.d_rows e
  WHERE ((e.kind IS NOT NULL) AND (e.element IS NULL));


--
-- Name: d_leases; Type: TABLE; Schema: public; Owner: -
--

CREATE TABLE public.d_leases (
    id bigint NOT NULL,
    node text NOT NULL,
    address text NOT NULL,
    expires timestamp with time zone NOT NULL
);


--
-- Name: d_logs; Type: VIEW; Schema: public; Owner: -
--

CREATE VIEW public.d_logs AS
 SELECT DISTINCT (e.element ->> 'kind'::text) AS kind,
    e.name AS key,
    (e.element ->> 'log'::text) AS log,
    (e.element ->> 'cursor'::text) AS cursor,
    (
        CASE
            WHEN (e.kind IS NULL) THEN (e.element ->> 'time'::text)
            ELSE NULL::text
        END)::timestamp with time zone AS "time",
    e.state AS entry
   FROM public.d_rows e
  WHERE ((e.kind IS NULL) AND ((e.element ->> 'log'::text) IS NOT NULL) AND (NOT (EXISTS ( SELECT
           FROM public.d_rows cut
          WHERE ((cut.kind IS NULL) AND (cut.element IS NOT NULL) AND ((cut.element ->> 'log'::text) IS NULL) AND (cut.name = e.name) AND ((cut.element ->> 'kind'::text) = (e.element ->> 'kind'::text)) AND ((cut.element ->> 'cursor'::text) > ((e.element ->> 'cursor'::text) COLLATE "C")))))));


--
-- Name: d_logs_v2; Type: VIEW; Schema: public; Owner: -
--

CREATE VIEW public.d_logs_v2 AS
 SELECT DISTINCT (e.element ->> 'kind'::text) AS kind,
    e.name AS key,
    (e.element ->> 'log'::text) AS log,
    (e.element ->> 'cursor'::text) AS cursor,
    (
        CASE
            WHEN (e.kind IS NULL) THEN (e.element ->> 'time'::text)
            ELSE NULL::text
        END)::timestamp with time zone AS "time",
    COALESCE(
        CASE
            WHEN ((e.typed ->> 'version'::text) = (e.version)::text) THEN (e.typed -> 'state'::text)
            ELSE NULL::jsonb
        END, e.state) AS entry
   FROM public.d_rows e
  WHERE ((e.kind IS NULL) AND ((e.element ->> 'log'::text) IS NOT NULL) AND (NOT (EXISTS ( SELECT
           FROM public.d_rows cut
          WHERE ((cut.kind IS NULL) AND (cut.element IS NOT NULL) AND ((cut.element ->> 'log'::text) IS NULL) AND (cut.name = e.name) AND ((cut.element ->> 'kind'::text) = (e.element ->> 'kind'::text)) AND ((cut.element ->> 'cursor'::text) > ((e.element ->> 'cursor'::text) COLLATE "C")))))));


--
-- Name: d_schema; Type: TABLE; Schema: public; Owner: -
--

CREATE TABLE public.d_schema (
    version bigint NOT NULL,
    needs bigint NOT NULL,
    service text NOT NULL,
    id bigint NOT NULL,
    applied timestamp with time zone DEFAULT now() NOT NULL
);


--
-- Name: d_sessions; Type: TABLE; Schema: public; Owner: -
--

CREATE TABLE public.d_sessions (
    id bigint NOT NULL,
    seq bigint NOT NULL,
    applied bigint NOT NULL,
    version bigint NOT NULL,
    used timestamp with time zone NOT NULL
);


--
-- Name: d_versions; Type: SEQUENCE; Schema: public; Owner: -
--

CREATE SEQUENCE public.d_versions
    START WITH 1
    INCREMENT BY 1
    NO MINVALUE
    NO MAXVALUE
    CACHE 1;


--
-- Data for Name: d_leases; Type: TABLE DATA; Schema: public; Owner: -
--

COPY public.d_leases (id, node, address, expires) FROM stdin;
\.


--
-- Data for Name: d_rows; Type: TABLE DATA; Schema: public; Owner: -
--

COPY public.d_rows (table_id, key, slot, version, value, kind, name, element, state, typed) FROM stdin;
45	\\x76657273696f6e0001	4096	2	\\x83740000000477036e6f77610377046e6578746100770573696e636561007708666f756e646572736100	\N	\N	\N	\N	\N
46	\\x726573746f7265640001	4096	5	\\x83740000000277036164646e07000bc1caa9b3630677066265666f72656c000000017400000002770776657273696f6e610277036164646e0700a0afcaa9b363066a	\N	\N	\N	\N	\N
0	\\x6462616e79616e5f706c6163655f736368656d61730001	4096	9	\\x00000400007b737472696e6720737472696e6720696e747d000173746f72652e536368656d6100010001037b4f776e65722050617274204e756d6265727d0001	\N	\N	\N	\N	\N
1023	\\x00000400	0	9	\\x	\N	\N	\N	\N	\N
40	\\x0000000000000003	4096	26	\\x836806610361016d0000000d69742077617320636c6f73656461006d0000000e646f6373403132372e302e302e3168036d000000006d000000006d00000000	\N	\N	\N	\N	\N
1023	\\x00000401	0	10	\\x	\N	\N	\N	\N	\N
0	\\x6462616e79616e5f706c6163655f6b696e64730001	4096	10	\\x0000040100737472696e67000173746f72652e6b696e64526f7700010001	\N	\N	\N	\N	\N
1023	\\x00000402	0	11	\\x	\N	\N	\N	\N	\N
0	\\x6462616e79616e5f706c6163655f72656d696e646572730001	4096	11	\\x0000040200737472696e670001706c6163652e72656d696e646572526f7700010001	\N	\N	\N	\N	\N
1023	\\x00000403	0	12	\\x	\N	\N	\N	\N	\N
0	\\x6462616e79616e5f706c6163650001	4096	12	\\x0000040300737472696e670001706c6163652e7374617465526f7700016b65790001	\N	\N	\N	\N	\N
1023	\\x00000404	0	13	\\x	\N	\N	\N	\N	\N
0	\\x6462616e79616e5f706c6163655f7368617264730001	4096	13	\\x00000404007b737472696e6720696e7420737472696e6720696e7420737472696e6720737472696e677d00015b5d75696e74380001736c6f740001037b537061636520536c6f742046616d696c79204174204e616d65205375627d0001	\N	\N	\N	\N	\N
1025	\\x646f63756d656e740001	2339	14	\\x837400000003770673686172647361017705696e5f646277047472756577086d69677261746564770474727565	\N	\N	\N	\N	\N
1023	\\x00000405	0	15	\\x	\N	\N	\N	\N	\N
0	\\x6462616e79616e5f706c6163655f74726565730001	4096	15	\\x00000405007b737472696e6720737472696e677d0001706c6163652e74726565526f7700010001037b54726565204368696c647d0001	\N	\N	\N	\N	\N
0	\\x6e	4096	15	\\x00000406	\N	\N	\N	\N	\N
1024	\\x656e7469746965732f646f63756d656e740001737461746500018000000000000000	2291	16	\\x8374000000027704646174616d000000d25b7b22636c617373223a22737472756374222c226669656c6473223a7b224c617374223a312c225061727473223a347d7d2c7b22636c617373223a22737472756374222c226669656c6473223a7b2242223a322c2252223a337d2c226f72646572223a5b2242222c2252225d7d2c7b22636c617373223a226279746573227d2c7b22636c617373223a226279746573227d2c7b22636c617373223a227461626c65222c226b6579223a352c22656c656d223a317d2c7b22636c617373223a226279746573222c226c656e677468223a317d5d770372756e6101	\N	\N	\N	\N	\N
1024	\\x656e7469746965732f646f63756d656e7400016c6f67207265766973696f6e7300018000000000000000	2291	16	\\x8374000000027704646174616d000000615b7b22636c617373223a22737472756374222c226669656c6473223a7b2242223a312c2252223a327d2c226f72646572223a5b2242222c2252225d7d2c7b22636c617373223a226279746573227d2c7b22636c617373223a226279746573227d5d770372756e6101	\N	\N	\N	\N	\N
1029	\\x646f63756d656e7400010001	999	19	\\x83740000000977046e6f6465770077056167656e7461007705746f6b656e6e07001dc1caa9b363067705726f756e6461007705616761696e770566616c736577047265737461007702746f7700770466726f6d770077066265666f72656d00000000	\N	\N	\N	\N	\N
1029	\\x646f63756d656e74000173686172642f300001	999	20	\\x83740000000977046e6f6465770e646f6373403132372e302e302e3177056167656e746e07001cc1caa9b363067705746f6b656e6e07001dc1caa9b363067705726f756e6461007705616761696e770566616c736577047265737461007702746f7700770466726f6d770077066265666f72656d00000000	\N	\N	\N	\N	\N
1028	\\x656e7469746965732f646f63756d656e740001800000000000034166656e63650001800000000000000000010001	833	22	\\x836d00000008000663b3a9cac11d	\N	\N	\N	\N	\N
1028	\\x656e7469746965732f646f63756d656e7400018000000000000341666565642f7265766973696f6e730001800000000000000030303036363362336139636163313164313866353735636636303334303837380001610001	833	23	\\x836d0000000892a0989df5ecb106	\N	\N	\N	\N	\N
1028	\\x656e7469746965732f646f63756d656e74000180000000000003416c6f67000180000000000000006100017265766973696f6e731f30303036363362336139636163313164313866353735636636303334303837380001	833	23	\\x836d0000001792a0989df5ecb106d9d9f7a261424231326152435b315d	\N	a	{"log": "revisions", "kind": "document", "time": "2026-12-28T15:52:39.739401Z", "cursor": "000663b3a9cac11d18f575cf60340878"}	{"B": "12", "R": "[1]"}	{"state": {"B": "3132", "R": [1]}, "version": 23}
1028	\\x656e7469746965732f646f63756d656e74000180000000000003417374617465000180000000000000006100010001	833	23	\\x836d000000aa837400000007770776657273696f6e61007704646174616d00000027d9d9f7a2644c617374a261424231326152435b315d655061727473d9ba031b8fad8c381a301a23770972656d696e646572736a77076368616e6765646e07001708d3a9b36306770477616b65610077067461626c65736c000000016e0800231a301a388cad8f6a770563616c6c736d0000001b9dfef3d7f5ce989b639aa4e887bbf69803010001010576d9d9f7f5	document	a	\N	{"Last": {"B": "12", "R": "[1]"}, "Parts": 10353085290980055587}	{"state": {"Last": {"B": "3132", "R": [1]}, "Parts": 10353085290980055587}, "version": 23}
1028	\\x656e7469746965732f646f63756d656e74000180000000000003416d61702f3866616438633338316133303161323300018000000000000000610001416b0001	833	23	\\x836d0000000ca261424231326152435b315d	document	a	"k"	{"B": "12", "R": "[1]"}	{"state": {"B": "3132", "R": [1]}, "element": "6b", "version": 23}
\.


--
-- Data for Name: d_schema; Type: TABLE DATA; Schema: public; Owner: -
--

COPY public.d_schema (version, needs, service, id, applied) FROM stdin;
1	1	docs	5829188778636523285	2026-12-28 15:52:39.164271+00
2	1	docs	4189043234293580071	2026-12-28 15:52:39.176015+00
\.


--
-- Data for Name: d_sessions; Type: TABLE DATA; Schema: public; Owner: -
--

COPY public.d_sessions (id, seq, applied, version, used) FROM stdin;
5855146330472534873	1	1	25	2026-12-28 15:52:39.753812+00
3876330875476027227	20	20	26	2026-12-28 15:52:39.756226+00
\.


--
-- Name: d_versions; Type: SEQUENCE SET; Schema: public; Owner: -
--

SELECT pg_catalog.setval('public.d_versions', 26, true);


--
-- Name: d_leases d_leases_pkey; Type: CONSTRAINT; Schema: public; Owner: -
--

ALTER TABLE ONLY public.d_leases
    ADD CONSTRAINT d_leases_pkey PRIMARY KEY (id);


--
-- Name: d_rows d_rows_pkey; Type: CONSTRAINT; Schema: public; Owner: -
--

ALTER TABLE ONLY public.d_rows
    ADD CONSTRAINT d_rows_pkey PRIMARY KEY (table_id, key);


--
-- Name: d_schema d_schema_pkey; Type: CONSTRAINT; Schema: public; Owner: -
--

ALTER TABLE ONLY public.d_schema
    ADD CONSTRAINT d_schema_pkey PRIMARY KEY (version);


--
-- Name: d_sessions d_sessions_pkey; Type: CONSTRAINT; Schema: public; Owner: -
--

ALTER TABLE ONLY public.d_sessions
    ADD CONSTRAINT d_sessions_pkey PRIMARY KEY (id);


--
-- Name: d_rows_entity; Type: INDEX; Schema: public; Owner: -
--

CREATE INDEX d_rows_entity ON public.d_rows USING btree (kind, name) WHERE (kind IS NOT NULL);


--
-- PostgreSQL database dump complete
--


