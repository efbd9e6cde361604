package main

import (
	"bufio"
	"context"
	"encoding/json"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"github.com/novaplan/novaplan/cluster/api"
	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/cmd/novaplan/render"
	"github.com/novaplan/novaplan/spec"
	"github.com/novaplan/novaplan/spec/lang"
)

// planFlags are the flags that plan, apply and destroy have in common.
type planFlags struct {
	specFlags
	target, exclude []string
	destroy         bool
	partial         bool
	concise         bool
	output          string
	json            bool
	asks            []wire.Ask
}

// addPlanFlags adds the flags that plan, apply and destroy have in common.
func addPlanFlags(cmd *cobra.Command, f *planFlags) {
	addSourceFlags(cmd, &f.specFlags)
	addOutputFlags(cmd, f)
	cmd.Flags().StringArrayVar(&f.target, "target", nil, "only `ADDRESS` and what it needs; again for more")
	cmd.Flags().StringArrayVar(&f.exclude, "exclude", nil,
		"everything but `ADDRESS` and what can't be without it; again for more")
	cmd.Flags().BoolVar(&f.partial, "allow-partial", false, "do what can be done of a drain that can't be completed")
}

// addOutputFlags adds the flags that choose how a plan is shown.
func addOutputFlags(cmd *cobra.Command, f *planFlags) {
	cmd.Flags().BoolVar(&f.concise, "concise", false, "without details and reasons")
	cmd.Flags().StringVarP(&f.output, "output", "o", "text", "`FORMAT`: text, or wide with one row for each change")
	cmd.Flags().BoolVar(&f.json, "json", false, "as JSON on standard output, see docs/plan-schema.md")
}

func (f *planFlags) options() wire.Options {
	return wire.Options{AllowPartial: f.partial, Target: f.target, Exclude: f.exclude, Destroy: f.destroy, Asks: f.asks}
}

// check finds mistakes in the flags before anything is loaded.
func checkPlanFlags(cmd *cobra.Command, f *planFlags) error {
	if f.output != "text" && f.output != "wide" {
		return usage(cmd, fmt.Sprintf("-o %s: want text or wide", f.output))
	}
	for _, list := range [][]string{f.target, f.exclude} {
		for i, a := range list {
			whole := strings.TrimSuffix(a, "[*]") // as plans write all of a block
			address, err := spec.ParseAddress(requote(whole))
			if err != nil {
				return usage(cmd, err.Error())
			}
			list[i] = string(address)
		}
	}
	return nil
}

const planLong = `Plan loads the spec, looks at the hosts, and shows what apply would do, in which order of urgency: what is
blocked, terminations, interruptions, moves, creations. Nothing is changed.

Signs:
  +     create: an instance, a volume, a snapshot; or claim a host
  -     terminate an instance, delete a volume, discard a snapshot: its disks go to the trash
  -/+   rebuild: a new root disk takes the place of the old one, which goes to the trash
  ~     change in place        !~    restart
  ->    live-migrate           !>    cold-migrate         !!>   evacuate: its host is dead
  .     forget: the guest stays as it is, and novaplan lets go of it
With ! the guest is interrupted. The last line counts it all. "DESTROYS n disks" counts every disk that is replaced
or goes to the trash: of terminated instances, of rebuilt ones, and volumes.`

func newPlan(c *cli) *cobra.Command {
	var flags planFlags
	var out string
	var detailed bool
	cmd := &cobra.Command{
		Use:   "plan [DIR]",
		Short: "Show what would be done, and why",
		Long:  planLong,
		Example: `  novaplan plan
  novaplan plan -out fleet.plan && novaplan apply fleet.plan
  novaplan plan -simulate -var 'drain=["b3"]'   # what if, on simulated hosts
  novaplan plan -detailed-exitcode               # 0 nothing to do, 1 error, 2 changes`,
		Args: atMost(1, "one folder"),
		RunE: func(cmd *cobra.Command, args []string) error {
			if err := checkPlanFlags(cmd, &flags); err != nil {
				return err
			}
			defer limitGarbage(garbageOfPlan)()
			use := keyToLook
			if out != "" {
				use = keyToKeep
			}
			p, err := c.makePlan(cmd.Context(), folderOf(args), &flags, use)
			if err != nil {
				return err
			}
			defer p.session.close()
			if p.keyLost {
				c.warnKeyLost(p.session.identity)
			}
			if out != "" {
				if err := p.save(out); err != nil {
					return err
				}
			}
			if err := p.show(c, &flags); err != nil {
				return err
			}
			if out != "" {
				c.note("\nSaved. To carry out exactly this: novaplan apply %s", out)
			}
			switch {
			case p.plan.Blocked():
				return exit(exitError)
			case detailed && !p.plan.Empty():
				return exit(exitChanges)
			}
			return nil
		},
	}
	addPlanFlags(cmd, &flags)
	cmd.Flags().BoolVar(&flags.destroy, "destroy", false, "plan to terminate everything in the spec")
	cmd.Flags().StringVar(&out, "out", "", "save the plan to `FILE`, for apply")
	cmd.Flags().BoolVar(&detailed, "detailed-exitcode", false, "exit code 0: nothing to do, 1: error, 2: changes")
	return cmd
}

// planned is a plan with all that is needed to apply it.
type planned struct {
	session  *session
	folder   *lang.Folder // of a saved plan: its outputs only
	spec     *spec.Spec   // sealed; nil with a saved plan
	request  wire.PlanRequest
	plan     *wire.Plan
	place    place
	saved    bool   // the proposal was read from a plan file
	unsealed bool   // logins of images go to the server as they are
	keyLost  bool   // secrets were sealed with a key that isn't here
	commit   string // of a saved plan: of the spec as it was then
}

// makePlan loads, reaches the controller and asks for the plan. The caller closes the session.
func (c *cli) makePlan(ctx context.Context, dir string, flags *planFlags, use keyUse) (*planned, error) {
	p, err := c.prepare(ctx, dir, &flags.specFlags, "plan")
	if err != nil {
		return nil, err
	}
	if p.session, err = reach(ctx, p.place); err != nil {
		return nil, err
	}
	return p, p.asked(ctx, c, flags.options(), use)
}

// prepare loads the spec of a folder and finds out where its record is.
func (c *cli) prepare(ctx context.Context, dir string, flags *specFlags, command string) (*planned, error) {
	folder, err := flags.load(ctx, c, dir)
	if err != nil {
		return nil, err
	}
	p := &planned{folder: folder, spec: folder.Spec, place: c.placeOf(dir, folder.Spec, flags.simulate, command)}
	switch command {
	case "status", "explain", "doctor", "console":
		return p, nil // they look, and need no image for it
	case "takeover": // a lost record isn't to wait for a list of checksums
		if err := c.contents().identifyAll(ctx, p.spec, p.place.mode()); err != nil {
			c.warn("%v", err)
		}
		return p, ctx.Err()
	}
	return p, c.identify(ctx, folder, p.spec, p.place.mode())
}

// asked gets the plan and checks what it needs from here. A failure closes the session.
func (p *planned) asked(ctx context.Context, c *cli, opts wire.Options, use keyUse) error {
	unsealed := p.spec.Images
	if err := p.ask(ctx, opts, use); err != nil {
		return err
	}
	if !p.place.simulate && c.contents().fetchUnknown(ctx, p.spec, unsealed, p.plan) {
		if err := p.ask(ctx, opts, use); err != nil {
			return err
		}
	}
	if p.unsealed {
		c.warn("%s", loginsUnsealed)
	}
	err := c.checkImages(ctx, p.folder, p.plan, p.place.mode())
	if err != nil {
		_ = p.session.close()
	}
	return err
}

// ask seals the spec and gets the plan. A failure closes the session.
func (p *planned) ask(ctx context.Context, opts wire.Options, use keyUse) error {
	travels := p.session.local == nil || use != keyToLook // to another process, into a file or into the record
	if opts.Destroy {
		use = keyToLook // what goes needs no secrets
	}
	err := p.seal(ctx, use)
	if err == nil && travels {
		err = p.encode()
	}
	if err == nil {
		p.request.Options = opts
		p.plan, err = p.compute(ctx)
	}
	if err == nil && !opts.Destroy {
		refuseMisnamed(p.plan, p.folder.Beside())
	}
	if err != nil {
		_ = p.session.close()
	}
	return err
}

// compute gets the plan of the sealed spec. A controller in this process is handed the spec as it is.
func (p *planned) compute(ctx context.Context) (*wire.Plan, error) {
	if p.session.local == nil {
		return p.session.Plan(ctx, p.request)
	}
	plan, err := p.session.local.handler.PlanSpec(ctx, p.spec, p.request.Options)
	if err != nil && ctx.Err() == nil {
		return nil, api.AsError(err)
	}
	return plan, err
}

// send puts the sealed spec into the request.
func (p *planned) send(ctx context.Context, use keyUse) error {
	if err := p.seal(ctx, use); err != nil {
		return err
	}
	return p.encode()
}

// seal seals the secrets of the spec with the key of the session's cluster.
func (p *planned) seal(ctx context.Context, use keyUse) error {
	if err := p.session.sameFleet(p.spec.Fleet); err != nil {
		return err
	}
	if p.session.local == nil && p.session.identity.Level < state.LevelContent {
		p.inlineLogins()
	}
	var err error
	if p.session.remote {
		err = p.session.sealThere(ctx, p.spec)
		if err != nil && api.AsError(err).Code == api.CodeNoKey && p.spec.HasLogins() {
			p.inlineLogins()
			err = p.session.sealThere(ctx, p.spec)
		}
	} else {
		p.keyLost, err = sealSecrets(p.spec, p.session.identity, use)
	}
	return err
}

const loginsUnsealed = "logins in the URLs of images are recorded unsealed until all servers are upgraded and have a " +
	"secrets_key"

// inlineLogins leaves logins in their URLs for servers that can't seal them: such specs worked before there was a way
// to.
func (p *planned) inlineLogins() {
	p.unsealed = p.unsealed || p.spec.HasLogins()
	p.spec.InlineLogins()
}

// encode puts the spec into the request.
func (p *planned) encode() error {
	s := p.spec
	// an older program would refuse what it doesn't know
	if p.session.local == nil && p.session.identity.Level < state.LevelContent {
		s = s.WithoutContent()
	}
	encoded, err := api.EncodeSpec(s)
	p.request.Spec = encoded
	return err
}

// parallel is how much migrates at once.
func (p *planned) parallel() int {
	if p.spec == nil {
		return 0
	}
	if n := p.spec.Migration.ParallelTotal; n > 0 {
		return n
	}
	return state.DefaultParallelTotal
}

// showPlan writes a plan as it was asked for.
func (p *planned) show(c *cli, flags *planFlags) error {
	w := bufio.NewWriterSize(c.Out, 64<<10)
	var err error
	if flags.json {
		err = json.NewEncoder(w).Encode(p.plan)
	} else {
		err = render.Plan(w, p.plan, render.Options{
			Palette: c.palette(c.Out), Wide: flags.output == "wide", Concise: flags.concise, Parallel: p.parallel(),
			Chosen: len(flags.target)+len(flags.exclude) > 0,
		})
	}
	if err != nil {
		return err
	}
	return w.Flush()
}
