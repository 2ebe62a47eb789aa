import pg from "pg";
import type { Term } from "redleader-client";

const pool = new pg.Pool({ connectionString: process.env.DATABASE_URL });
const log = (error: Error): void => console.error("a database connection has failed:", error.message);
pool.on("error", log);

export async function fenced<T>(term: Term, work: (db: pg.PoolClient) => Promise<T>): Promise<T> {
  const db = await pool.connect();
  // The timeout below closes the connection, which would end the process without this listener.
  db.on("error", log);
  try {
    await db.query("BEGIN");
    await db.query("SET LOCAL idle_in_transaction_session_timeout = '5s'");
    await db.query("SELECT redleader_fence('my-job', $1)", [term.token]);
    const result = await work(db);
    await db.query("COMMIT");
    db.off("error", log).release();
    return result;
  } catch (error) {
    db.release(true); // closes the connection, and so rolls back
    throw error;
  }
}
