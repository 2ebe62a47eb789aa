-- Checks that the installed fence is complete, and rejects a late write. It changes nothing.
DELIMITER //
BEGIN NOT ATOMIC
  DECLARE _text varchar(512);
  START TRANSACTION;
  CALL redleader_fence('redleader fence --check', 1);
  CALL redleader_fence('redleader fence --check', 2);
  BEGIN
    DECLARE EXIT HANDLER FOR SQLSTATE 'RL001' GET DIAGNOSTICS CONDITION 1 _text = MESSAGE_TEXT;
    CALL redleader_fence('redleader fence --check', 1);
  END;
  ROLLBACK;
  IF _text IS NULL THEN
    SIGNAL SQLSTATE '45000' SET MESSAGE_TEXT = 'the fence has accepted a late write: install it again';
  END IF;
  -- Without this table, the fence cannot notice a snapshot that misses the former leader's last commit.
  BEGIN
    DECLARE EXIT HANDLER FOR 1146 SIGNAL SQLSTATE '45000'
      SET MESSAGE_TEXT = 'the fence lacks the table redleader_fence_slot, and can lose an update: install it again';
    -- An account that may only call the fence cannot see its tables.
    DECLARE EXIT HANDLER FOR 1142 SELECT 'this account cannot check the tables: use the installing one' AS warning;
    DO EXISTS (SELECT 1 FROM redleader_fence_slot);
  END;
  SELECT CONCAT('the fence holds, and rejects a late write: ', _text) AS result;
END //
DELIMITER ;
