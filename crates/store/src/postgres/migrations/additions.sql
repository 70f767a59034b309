-- Older versions leave this false. They would take runs over without their reconciling and the terms of their approvals.
ALTER TABLE nodes ADD COLUMN keeps_additions boolean NOT NULL DEFAULT false;
