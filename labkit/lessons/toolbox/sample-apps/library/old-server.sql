CREATE TABLE migrations (name text PRIMARY KEY);
INSERT INTO migrations VALUES ('001-books.sql');
CREATE TABLE books (title text PRIMARY KEY);
INSERT INTO books VALUES ('Frankenstein'), ('Moby-Dick'), ('Persuasion');
