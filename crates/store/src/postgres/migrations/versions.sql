-- The code version of a run. It has no index, which every run of a workflow would have to update.

ALTER TABLE runs ADD COLUMN code_version text COLLATE "C";
