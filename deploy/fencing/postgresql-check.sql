-- Checks that the installed fence is complete, and rejects a late write. It changes nothing.
\set ON_ERROR_STOP on
BEGIN;
DO $$
BEGIN
  PERFORM redleader_fence('redleader fence --check', 1);
  PERFORM redleader_fence('redleader fence --check', 2);
  -- Without this table, the fence cannot notice a snapshot that misses the former leader's last commit.
  IF to_regclass('redleader_fence_slot') IS NULL THEN
    RAISE EXCEPTION 'the fence lacks the table redleader_fence_slot, and can lose an update: install it again';
  END IF;
  IF NOT EXISTS (
    SELECT FROM pg_trigger WHERE tgrelid = to_regclass('redleader_fence_slot') AND tgname = 'redleader_fence_commit'
  ) THEN
    RAISE EXCEPTION 'the fence lacks the trigger redleader_fence_commit, and accepts autocommit: install it again';
  END IF;
  BEGIN
    PERFORM redleader_fence('redleader fence --check', 1);
  EXCEPTION WHEN SQLSTATE 'RL001' THEN
    RAISE INFO 'the fence holds, and rejects a late write: %', SQLERRM;
    RETURN;
  END;
  RAISE EXCEPTION 'the fence has accepted a late write: install it again';
END $$;
ROLLBACK;
