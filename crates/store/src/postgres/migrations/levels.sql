-- The highest level of cluster features that a node knows. Older versions leave this 0.
ALTER TABLE nodes ADD COLUMN feature_level integer NOT NULL DEFAULT 0;
