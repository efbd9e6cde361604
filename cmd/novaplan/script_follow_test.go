package main

import (
	"io"
	"os"
	"os/exec"
	"strings"

	"github.com/rogpeppe/go-internal/testscript"

	"github.com/novaplan/novaplan/internal/test/advicetest"
)

// follow runs the first command that the last output advised, or the first that matches, and confirms its questions:
// follow [REGEXP]. With ! the command must fail.
func follow(ts *testscript.TestScript, not bool, args []string) {
	command, err := advicetest.Command(lastOutput(ts), strings.Join(args, " "))
	ts.Check(err)
	ts.Logf("novaplan %q", command)
	if err := ts.Exec("novaplan-confirmed", command...); (err != nil) != not {
		ts.Fatalf("novaplan %s ended with: %v", strings.Join(command, " "), err)
	}
}

// confirmedMain is novaplan with a user who confirms every question.
func confirmedMain() {
	cmd := exec.Command("novaplan", os.Args[1:]...)
	stdin, err := cmd.StdinPipe()
	if err != nil {
		panic(err)
	}
	cmd.Stdout, cmd.Stderr = os.Stdout, io.MultiWriter(os.Stderr, &advicetest.Confirmer{Stdin: stdin})
	if err := cmd.Run(); cmd.ProcessState == nil {
		panic(err)
	}
	os.Exit(cmd.ProcessState.ExitCode())
}

// paste adds the blocks that the last output offered to a file, or to one of its blocks: paste FILE [ADDRESS]
func paste(ts *testscript.TestScript, _ bool, args []string) {
	text, err := advicetest.Blocks(lastOutput(ts))
	ts.Check(err)
	mergeInto(ts, args[0], strings.Join(args[1:], ""), text)
}

// amend gives an attribute of a block the value that the last output advised: amend FILE ADDRESS NAME
func amend(ts *testscript.TestScript, _ bool, args []string) {
	text, err := advicetest.Setting(lastOutput(ts), args[2])
	ts.Check(err)
	mergeInto(ts, args[0], args[1], text)
}

func mergeInto(ts *testscript.TestScript, file, address, text string) {
	ts.Logf("%s", text)
	old, _ := os.ReadFile(ts.MkAbs(file)) // The file may be new.
	merged, err := advicetest.Merge(old, address, text)
	ts.Check(err)
	ts.Check(os.WriteFile(ts.MkAbs(file), merged, 0o644))
}

func lastOutput(ts *testscript.TestScript) string {
	return ts.ReadFile("stderr") + ts.ReadFile("stdout")
}
