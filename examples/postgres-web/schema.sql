CREATE TABLE IF NOT EXISTS example_orders (
    id   bigint GENERATED ALWAYS AS IDENTITY PRIMARY KEY,
    item text NOT NULL
);

-- The record commits or rolls back together with the row.
CREATE OR REPLACE FUNCTION publish_example_order() RETURNS trigger LANGUAGE plpgsql AS $$
BEGIN
    PERFORM felix.append('example-orders', to_jsonb(NEW));
    RETURN NULL;
END
$$;

CREATE OR REPLACE TRIGGER publish AFTER INSERT ON example_orders
    FOR EACH ROW EXECUTE FUNCTION publish_example_order();
