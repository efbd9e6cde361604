package main

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/novaplan/novaplan/cluster"
	"github.com/novaplan/novaplan/planner"
	"github.com/novaplan/novaplan/reconcile"
	"github.com/novaplan/novaplan/spec"
	"github.com/novaplan/novaplan/spec/lang"
	"github.com/novaplan/novaplan/spec/watch"
)

// watchFlags are the flags of watch.
type watchFlags struct {
	specFlags
	auto     string
	count    int
	percent  float64
	parallel int
	quiet    time.Duration
	look     time.Duration
}

func newWatch(c *cli) *cobra.Command {
	var flags watchFlags
	cmd := &cobra.Command{
		Use:   "watch [DIR]",
		Short: "Apply the spec whenever it is saved",
		Long: `Watch applies the spec in a folder whenever it is saved and settled: editors may rename, git may check out hundreds
of files, a mount may come and go. A spec with mistakes changes nothing: the last good one stays in force. So does
an empty folder; only novaplan destroy ends what was applied.

What goes without a question is set by -auto-apply: safe (the default) is everything but what terminates, rebuilds,
restarts or interrupts a guest, detaches or deletes a volume, or discards a snapshot; all is everything; none is nothing but backups,
images to be kept ready, and the end of resizes that nobody confirmed. More than -max-changes or -max-percent of the
instances, whichever is more, are never changed without a question, whatever the setting; creations and drains don't
count. What waits for an answer is shown: type yes to do it, or save something else.

A save while an earlier one is being carried out takes its place: what was not begun is withdrawn, what runs is
finished. Ctrl-C ends it as it ends apply.

Between the saves the fleet is kept as the spec says: hosts are looked at on their events and every -look-interval, what
isn't as recorded is said, and mended as far as that goes without a question. With -addr the servers do that.`,
		Example: `  novaplan watch
  novaplan watch -auto-apply none        # shows a plan at every save, and asks
  novaplan watch -simulate               # on simulated hosts`,
		Args: atMost(1, "one folder"),
		RunE: func(cmd *cobra.Command, args []string) error {
			if err := checkWatchFlags(cmd, &flags); err != nil {
				return err
			}
			if !flags.simulate && c.server() != nil {
				if cmd.Flags().Changed("parallelism") {
					c.warnParallelism("the server")
				}
				if cmd.Flags().Changed("look-interval") {
					c.note("Warning: -look-interval has no effect here: the server looks at the hosts, " +
						"by the look_interval of its server.hcl")
				}
			}
			return runWatcher(cmd.Context(), c, folderOf(args), &flags)
		},
	}
	addSourceFlags(cmd, &flags.specFlags)
	f := cmd.Flags()
	f.StringVar(&flags.auto, "auto-apply", string(planner.AutoSafe), "what goes without a question: all, safe or none")
	f.IntVar(&flags.count, "max-changes", planner.DefaultCapCount, "instances that may be changed without a question")
	f.Float64Var(&flags.percent, "max-percent", 100*planner.DefaultCapShare,
		"the same, as a share of all instances; the larger one counts")
	addParallelismFlag(cmd, &flags.parallel)
	f.DurationVar(&flags.quiet, "debounce", watch.DefaultQuiet,
		"how long nothing must happen in the folder before it is read")
	f.DurationVar(&flags.look, "look-interval", reconcile.DefaultInterval,
		"time between two full looks at a host, give or take a tenth")
	for _, name := range limitFlags {
		f.Lookup(name).Hidden = false
	}
	return cmd
}

func checkWatchFlags(cmd *cobra.Command, f *watchFlags) error {
	switch planner.AutoApply(f.auto) {
	case planner.AutoAll, planner.AutoSafe, planner.AutoNone:
	default:
		return usage(cmd, fmt.Sprintf("-auto-apply %s: want all, safe or none", f.auto))
	}
	switch {
	case f.parallel < 1:
		return usage(cmd, fmt.Sprintf("-parallelism %d: want 1 or more", f.parallel))
	case f.look < leastLookInterval:
		return usage(cmd, fmt.Sprintf("-look-interval %v: want %v or more", f.look, leastLookInterval))
	case f.count < 0:
		return usage(cmd, fmt.Sprintf("-max-changes %d: want 0 or more", f.count))
	case f.percent < 0 || f.percent > 100:
		return usage(cmd, fmt.Sprintf("-max-percent %v: want a number from 0 to 100", f.percent))
	case f.count == 0 && f.percent == 0:
		return usage(cmd, noCap)
	case f.limits.MemoryMiB < 16 || f.limits.CPUSeconds < 1:
		return usage(cmd, "-max-memory and -max-cpu: want at least 16 MiB and 1 second")
	}
	return nil
}

func (f *watchFlags) policy() planner.Policy {
	p := planner.Policy{Auto: planner.AutoApply(f.auto)}
	p.Cap.Count, p.Cap.Share = f.count, f.percent/100
	return p
}

// isSpecFile tells what Load reads in a folder. What has such a name and isn't a file is a mistake, and Load says so.
func isSpecFile(name string) bool {
	for _, suffix := range []string{lang.SpecSuffix, lang.SpecJSONSuffix, lang.VarsSuffix, lang.VarsJSONSuffix} {
		if strings.HasSuffix(name, suffix) {
			return true
		}
	}
	return false
}

func newWatching(c *cli, dir string, flags *watchFlags) *watching {
	if abs, err := filepath.Abs(dir); err == nil {
		dir = abs // the folder of that name, though ours be moved away
	}
	own := *c
	own.Err = &stamped{w: c.Err}
	w := &watching{
		c: &own, dir: dir, flags: flags, retry: newBackoff(), answers: newAnswers(c.In), stands: make(latest, 1),
		decisions: time.NewTicker(decisionLook), looks: time.NewTicker(recordLook),
	}
	w.lines = newLines(own.Err, c.palette(c.Err))
	w.folder = &folderReader{
		watcher: watch.New(dir, watch.Options{
			Match: isSpecFile, Quiet: flags.quiet, Notice: func(text string) { own.note("%s", text) },
		}),
		evaluate: func(ctx context.Context) (*evaluation, *spec.Spec, error) {
			return flags.evaluateApart(ctx, &own, dir)
		},
		say:    own.note,
		report: func(doc *evaluation) { doc.print(own.Err) },
	}
	w.connect = func(ctx context.Context, p place) (*session, error) {
		return take(ctx, p, cluster.Options{Fleet: p.fleet}, reconcile.Options{Parallelism: flags.parallel}, w.keeps)
	}
	return w
}

// run watches until it is interrupted.
func runWatcher(ctx context.Context, c *cli, dir string, flags *watchFlags) error {
	w := newWatching(c, dir, flags)
	signals, unwatched := endings()
	defer unwatched()
	ctx, still := untilHangup(ctx)
	defer still()
	base, leave := context.WithCancel(context.WithoutCancel(ctx))
	defer leave()
	w.base = base
	defer w.close()
	go func() { _ = w.folder.watcher.Run(base) }() // a file system that hangs must not hold us up
	w.c.note("Watching %s. Ctrl-C ends it.", w.dir)
	return w.loop(ctx, w.folder.watcher.Folders(), signals, leave)
}

// loop takes in what happens, one thing after the other. The first signal ends ctx, too.
func (w *watching) loop(
	ctx context.Context, folders <-chan watch.Folder, signals <-chan os.Signal, leave func(),
) error {
	for pressed := presses(0); ; {
		select {
		case s := <-signals:
			if !pressed.count(s) {
				continue
			}
			folders = nil
			if w.work == nil || pressed > 2 {
				w.finish(signals, pressed)
				return w.left()
			}
			interrupter{CLI: w.c, Session: w.work.p.session, Leave: leave}.interrupt(w.base, pressed)
		case folder := <-folders:
			w.changed(ctx, folder)
		case <-w.work.finished():
			w.settled(ctx, pressed)
			if pressed > 0 {
				w.finish(signals, pressed)
				return w.left()
			}
		case answer := <-w.answers.lines:
			w.answered(answer)
		case <-w.decided():
			w.looked(ctx)
		case s := <-w.stands:
			w.drifted(s)
		case err := <-w.lost():
			if pressed > 0 {
				w.cutOff = true
				return w.left()
			}
			w.reopen(err)
		case <-w.looks.C:
			if pressed == 0 {
				w.look(ctx)
			}
		case <-w.retry.Due():
			w.again(ctx)
		}
	}
}

// left is how watching ends: cleanly, when nothing was cut off.
func (w *watching) left() error {
	if w.work != nil || w.cutOff {
		return exit(exitInterrupted)
	}
	w.c.note("No longer watching.")
	return nil
}
