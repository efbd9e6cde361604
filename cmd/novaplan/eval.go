package main

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"golang.org/x/term"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/apply"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/cli"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/planning"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/specdir"
	"github.com/novaplan/novaplan/internal/escape"
	"github.com/novaplan/novaplan/spec"
	"github.com/novaplan/novaplan/spec/lang"
)

type evalCommand struct {
	c       *cli.Context
	source  planning.Source
	applied bool

	folder    *lang.Folder
	decided   map[spec.Address]lang.Decided // nil without -applied
	explained bool                          // a note has said why values aren't known
}

func newEval(c *cli.Context) *cobra.Command {
	e := &evalCommand{c: c}
	e.source.AllowUnset = true
	cmd := &cobra.Command{
		Use:   "eval [EXPRESSION]...",
		Short: "Evaluate expressions with the folder's variables, locals and blocks",
		Long: `Eval prints the value of each expression, as terraform console does. An expression can use functions,
and the variables, locals, blocks and modules' outputs of the spec in this folder. Sensitive values stay hidden.

Without arguments it reads expressions from standard input. On a terminal it shows a prompt; leave that with exit
or Ctrl-D. An expression continues on the next line while a bracket is open.

Eval changes nothing. It shows an instance's host, state and assigned addresses only with -applied.`,
		Example: `  novaplan eval
  novaplan eval 'cidrhost(network.lan.cidr, 10)'
  echo 'keys(local.hosts)' | novaplan eval
  novaplan eval -applied 'instance.web[0].host.name'`,
		ValidArgsFunction: cobra.NoFileCompletions,
		RunE: func(cmd *cobra.Command, args []string) error {
			if err := e.load(cmd.Context()); err != nil {
				return err
			}
			for _, text := range args {
				if err := e.print(text); err != nil {
					return err
				}
			}
			if len(args) > 0 {
				return nil
			}
			return e.readExpressions(cmd.Context())
		},
	}
	addSourceFlags(cmd, &e.source)
	cmd.Flags().BoolVar(&e.applied, "applied", false,
		"read the instances' hosts, states and addresses from the fleet; -simulate implies it")
	return cmd
}

func (e *evalCommand) load(ctx context.Context) (err error) {
	if e.applied || e.source.Simulate {
		return e.loadWithFleet(ctx)
	}
	loader := e.source.Loader
	loader.Catalog = catalogForChecks(e.c, ".")
	files, _ := os.ReadDir(".") // The loader reports an error.
	if !slices.ContainsFunc(files, func(f os.DirEntry) bool { return specdir.IsSpecFile(f.Name()) }) {
		loader.Overlay = map[string][]byte{"empty" + lang.SpecSuffix: {}} // Functions work in any folder.
	}
	e.folder, err = loader.Load(ctx, e.c, ".")
	return err
}

func (e *evalCommand) loadWithFleet(ctx context.Context) error {
	p, err := planning.Open(ctx, e.c, ".", &e.source, "eval")
	if err != nil {
		return err
	}
	defer p.Session.Close()
	e.folder = p.Folder
	if e.folder == nil {
		return errors.New("expressions are evaluated with the files: run this in the stack's folder, or give -chdir")
	}
	status, err := p.Session.Status(ctx, wire.StatusRequest{})
	if err != nil {
		return err
	}
	if status.Revision == 0 {
		return errors.New("no applied fleet was found: run `novaplan apply` first, or leave out -applied and -simulate")
	}
	e.decided = apply.Decisions(status)
	return nil
}

// print evaluates an expression and prints its value or its mistakes.
func (e *evalCommand) print(text string) error {
	value, diags := e.folder.Evaluate(text, e.decided)
	if err := e.c.PrintDiagnostics(e.folder, diags); err != nil {
		return err
	}
	_, err := fmt.Fprintln(e.c.Out, value.Text)
	if value.Unknown && !e.explained {
		e.explained = true
		if len(e.folder.Unset()) > 0 {
			e.c.Notef("These variables have no value: %s.", listUnset(e.folder))
		}
		if e.decided == nil {
			e.c.Notef("The hosts, states and assigned addresses of instances are known only with -applied.")
		}
	}
	return err
}

// readExpressions evaluates the expressions on standard input. A mistake ends a script, but not a prompt.
func (e *evalCommand) readExpressions(ctx context.Context) error {
	readLine, interactive := e.lineReader(ctx)
	for text := ""; ; {
		prompt := "> "
		if text != "" {
			prompt = "  "
		}
		line, err := readLine(prompt)
		switch word := strings.TrimSpace(line); {
		case errors.Is(err, io.EOF) && text != "" && !interactive:
			return e.print(text)
		case errors.Is(err, io.EOF), text == "" && word == "exit":
			return nil
		case err != nil:
			return err
		case text == "" && (word == "" || strings.HasPrefix(word, "#")):
			continue
		}
		if text += line + "\n"; lang.IsUnfinished(text) {
			continue
		}
		if err := e.print(strings.TrimSuffix(text, "\n")); err != nil && !interactive {
			return err
		}
		text = ""
	}
}

// lineReader returns a function that reads a line of standard input. On a terminal it has editing and a history.
func (e *evalCommand) lineReader(ctx context.Context) (readLine func(prompt string) (string, error), interactive bool) {
	in, isFile := e.c.In.(*os.File)
	if !isFile || !term.IsTerminal(int(in.Fd())) {
		lines := bufio.NewScanner(e.c.In)
		lines.Buffer(nil, lang.MaxFileBytes)
		scan := func() (string, error) {
			if lines.Scan() {
				return strings.TrimPrefix(lines.Text(), "\ufeff"), nil
			}
			if err := lines.Err(); err != nil {
				return "", fmt.Errorf("standard input: %w", err)
			}
			return "", io.EOF
		}
		return func(string) (string, error) { return readUntilCancelled(ctx, scan) }, false
	}
	terminal := term.NewTerminal(struct {
		io.Reader
		io.Writer
	}{in, escape.Raw(e.c.Err)}, "")
	return func(prompt string) (string, error) {
		before, err := term.MakeRaw(int(in.Fd()))
		if err != nil {
			return "", fmt.Errorf("standard input: %w", err)
		}
		defer term.Restore(int(in.Fd()), before)
		if width, height, err := term.GetSize(int(in.Fd())); err == nil && width > 0 {
			_ = terminal.SetSize(width, height) // ReadLine reports a broken terminal.
		}
		terminal.SetPrompt(prompt)
		line, err := readUntilCancelled(ctx, terminal.ReadLine)
		if err != nil {
			fmt.Fprint(escape.Raw(e.c.Err), "\r\n")
		}
		return line, err
	}, true
}

// readUntilCancelled calls read, and abandons it when ctx ends.
func readUntilCancelled(ctx context.Context, read func() (string, error)) (string, error) {
	var line string
	done := make(chan error, 1)
	go func() {
		var err error
		line, err = read()
		done <- err
	}()
	select {
	case err := <-done:
		return line, err
	case <-ctx.Done():
		return "", ctx.Err()
	}
}
