// Package shell runs commands against a cluster. They come from a prompt, a pipe, or the program's
// command line.
//
//	line ──► words ──► command of the table ──► run ──► result ──► text or JSON
//	         (quotes,    (arguments, flags)       (kv/client)
//	          escapes)
//
// Keys and values are bytes. On the command line, an argument is taken as it is. In a line, \xNN is
// the byte NN, and quotes are needed only around blanks and backslashes: see words.go. Text output
// is quoted the same way, so any printed key or value can be typed back in:
//
//	tinykv> put "hello world" \x00\xff
//	OK
//	tinykv> scan hello
//	"hello world"  \x00\xff
//	(1 pair)
//
// # Invariants
//
//  1. For any bytes b, ParseWords(Quote(b)) returns one word whose text is b.
//  2. An unknown command, or one with invalid arguments, has no effect. Its error shows the syntax.
//     A mistyped flag is never taken for a key or a value: see flags.go.
//  3. If commands come from a pipe, the shell continues after one fails. It reports the failure
//     with its line number, and the exit status is 1. A failure inside a transaction rolls it back,
//     and the shell resumes after that transaction's commit or rollback. Input that ends inside a
//     transaction is an error, and that transaction is also rolled back.
//  4. Ctrl-C stops the running command. At an empty prompt, it exits the shell.
//  5. Input is either stored exactly as these rules say, or rejected. JSON, files, and a get on the
//     command line that prints for a program hold the bytes themselves, without any quoting.
//  6. The memory that scan, export and a raw import use doesn't grow with the number of pairs.
//  7. Unless Options.Files is set, no command reads or writes a file.
//
// Between begin and commit, commands on keys are part of a transaction: see transaction.go.
//
// The language has no variables, loops or pipelines. Use the system shell for those: every command
// also works on the program's command line.
package shell
