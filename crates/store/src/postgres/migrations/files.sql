-- The contents of files, in chunks that are numbered from 0. A file's name, type and size are a row in table_rows, and
-- chunks without that row are removed.
CREATE TABLE file_chunks (
    file_id  text COLLATE "C" NOT NULL,
    number   bigint NOT NULL,
    checksum bigint NOT NULL,
    data     bytea NOT NULL,
    PRIMARY KEY (file_id, number)
);

-- Images and PDFs are compressed already.
ALTER TABLE file_chunks ALTER COLUMN data SET STORAGE EXTERNAL;
