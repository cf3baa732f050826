import logging, os, time, psycopg

def apply_batch(db):
    with db.transaction():
        rows = db.execute("""select data from millrace.consume_events(
            'orders', 'totals', 100, array['order.placed'])""").fetchall()
        for (order,) in rows:
            db.execute("""insert into totals values (%(customer)s, %(cents)s)
                on conflict (customer) do update set cents = totals.cents + excluded.cents""", order)
    return len(rows)

while True:
    try:
        with psycopg.connect(os.environ["DATABASE_URL"], autocommit=True, prepare_threshold=None) as db:
            while True:
                if apply_batch(db) == 0:
                    time.sleep(1)
    except psycopg.Error as error:  # reconnects: a failover can leave a session read-only
        logging.warning(error)
        time.sleep(1)
