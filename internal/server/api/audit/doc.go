// Package audit writes notes to the history about actions that leave no other trace in the record, such as failed
// logins and opened consoles. Notes keep their order and survive elections. Begin at Writer.Write.
package audit
