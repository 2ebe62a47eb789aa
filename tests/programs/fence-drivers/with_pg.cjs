// Calls the PostgreSQL fence with node-postgres in its default configuration. tests/it/library/fence/drivers.rs has the
// contract.
const { Client, DatabaseError } = require("pg");

const FENCE = "SELECT redleader_fence('job', $1)";
const WRITE = "INSERT INTO journal VALUES ($1)";
const TOKEN = 1;

/** @type {Record<string, [string, unknown[]?][]>} */
const SCENARIOS = {
  autocommit: [[FENCE, [TOKEN]], [WRITE, ["autocommit"]]],
  transaction: [["BEGIN"], [FENCE, [TOKEN]], [WRITE, ["transaction"]], ["COMMIT"]],
  savepoint: [["BEGIN"], ["SAVEPOINT s"], [FENCE, [TOKEN]], [WRITE, ["savepoint"]], ["RELEASE s"], ["COMMIT"]],
  // This driver puts several statements into one implicit transaction only as one text.
  pipeline: [[`SELECT redleader_fence('job', ${TOKEN}); INSERT INTO journal VALUES ('pipeline')`]],
  statement: [["INSERT INTO journal SELECT $2 FROM redleader_fence('job', $1)", [TOKEN, "statement"]]],
};

async function main() {
  const db = new Client();
  await db.connect();

  for (const [name, statements] of Object.entries(SCENARIOS)) {
    try {
      for (const [text, values] of statements) await db.query(text, values);
    } catch (error) {
      if (!(error instanceof DatabaseError)) throw error;
      console.log(name, error.code);
    }
  }
  await db.end();
}

main();
