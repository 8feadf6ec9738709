// SPDX-License-Identifier: Apache-2.0

// Package erlfile reads the files that Erlang's ets:tab2file and mnesia:backup write, to move their rows into Go.
//
// # Import a table
//
// [Import] checks the whole file, and then calls a function for each row of one table. [Row.Scan] converts the
// fields by the rules of package etf. The function stores them, for example in a table of package ets or db, or by
// calling an entity:
//
//	n, err := erlfile.Import("mnesia.backup", "users", func(row erlfile.Row) error {
//		var id int
//		var u User
//		if err := row.Scan(nil, &id, &u.Name, &u.Joined); err != nil { // {user, Id, Name, Joined}
//			return err
//		}
//		return users.Insert(id, u)
//	})
//
// # Explore a file
//
// [Rows] yields the rows of all tables as terms, each with a description of its table:
//
//	for row, err := range erlfile.Rows(file) {
//		if err != nil {
//			return err
//		}
//		fmt.Println(row.Table.Name, etf.Format(row.Tuple))
//	}
//
// # Dump a table that is in use
//
// ets:tab2file does not stop writers, so a file may have more or fewer rows than its header counts. With the option
// {extended_info, [object_count]} the file has an end marker, and any such dump is read. Without it, a file with more
// rows is read, but one with fewer looks like a truncated one and fails with [ErrFewerRows]. If you know that it is
// complete, read it with [Rows]:
//
//	for row, err := range erlfile.Rows(file) {
//		if errors.Is(err, erlfile.ErrFewerRows) {
//			break // it follows the last row
//		}
//		...
//	}
//
// # Check a Mnesia backup
//
// Compare the count that Import returns with mnesia:table_info(Table, size). A backup has no end marker, so one
// that was truncated between two rows looks complete. Also, mnesia:backup omits the rows of a ram_copies table
// that have not been dumped, and that is the default type of a table. Call mnesia:dump_tables first, or use
// mnesia:backup_checkpoint with a checkpoint that has {ram_overrides_dump, true}.
//
// # Limits
//
// Files of OTP 25 and 29 are tested, as written by the default backup module of Mnesia. Dets files and the files
// in Mnesia's own directory are not supported. An incremental backup has only the changed rows, and Import cannot
// distinguish it from a full one. A row is limited to 256 MiB. Import keeps in memory only the keys that were
// written during a backup.
package erlfile
