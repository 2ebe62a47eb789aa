-- schedule.py: the last finished slot of each schedule, and the results.
CREATE TABLE schedules (name text PRIMARY KEY, finished timestamptz NOT NULL);
CREATE TABLE reports (slot timestamptz NOT NULL);

-- long_job.py: the jobs with their number of finished steps, and the results.
CREATE TABLE jobs (id serial PRIMARY KEY, steps integer NOT NULL, finished integer NOT NULL DEFAULT 0);
CREATE TABLE batches (job integer NOT NULL REFERENCES jobs, step integer NOT NULL);
