-- Lock check and observe (rule 7). ARGV: quarantine, run_id.
-- Reads: quarantine. Reads and sets: verdict, left.
if not verdict then
  verdict = 'free'
  left = quarantine > 0 and ('%.0f'):format(quarantine) or '0'
end
