package planning

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/images"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/render"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/specdir"
	"github.com/novaplan/novaplan/internal/advise"
	"github.com/novaplan/novaplan/internal/platform"
	"github.com/novaplan/novaplan/spec"
	"github.com/novaplan/novaplan/spec/lang"
	"github.com/novaplan/novaplan/spec/lang/gitsource"
)

// followerReview collects the warnings of ReviewForFollower.
type followerReview struct {
	*Proposal
	lacks    map[string]string // see specdir.Checkout.FindLacks
	warnings []wire.Message
}

// ReviewForFollower warns in the plan of what works in this checkout, but not for whoever follows the stack's branch.
// They are only warnings, because the plan can still be applied by hand.
func (p *Proposal) ReviewForFollower(ctx context.Context) error {
	if p.Folder == nil || p.Checkout == nil || p.Checkout.Commit == "" {
		return nil
	}
	lineage, err := p.Lineage(ctx)
	if err != nil || len(lineage) == 0 {
		return err
	}
	head := lineage[0]
	last := cmp.Or(head.Latest, head.Provenance).OrNone()
	branch, ok := gitsource.ParseBranch(cmp.Or(head.Follows, last.Source, last.Over))
	if !ok {
		return nil
	}
	uploads, err := p.FindUploads(ctx)
	if err != nil {
		return err
	}
	r := &followerReview{Proposal: p}
	files := r.listFiles()
	r.lacks, err = p.Checkout.FindLacks(ctx, branch, p.Spec.Tenant, slices.Concat(files, r.listOtherFiles()))
	if _, isRefused := errors.AsType[gitsource.TreeError](err); isRefused {
		r.warn(wire.Message{Summary: "the followed branch would refuse this commit"}, err.Error()+".")
	} else if err != nil {
		r.warnings = append(r.warnings, wire.Message{
			Code:    wire.CodeUnknownCommit,
			Summary: "it is unknown whether git has all that the spec uses: " + err.Error(),
		})
	}
	for _, at := range p.Folder.GitModules() {
		r.warn(wire.Message{
			Summary: "the followed branch would refuse a module", Source: wire.Source{File: at.File, Line: at.Line},
		}, lang.ErrGitModule.Error()+".")
	}
	r.reviewFiles(files)
	r.reviewImages(uploads)
	r.reviewVariables(lineage)
	p.Plan.Warnings = append(r.warnings, p.Plan.Warnings...)
	return ctx.Err()
}

func (r *followerReview) warn(m wire.Message, advice string) {
	m.Code, m.Detail = render.CodeNotFollowable, []string{advice}
	r.warnings = append(r.warnings, m)
}

// listFiles returns the spec files, and the existing files and folders that they read.
func (r *followerReview) listFiles() []string {
	paths := r.readPaths()
	for name := range r.Folder.Saved() {
		if strings.HasSuffix(name, lang.SpecSuffix) || strings.HasSuffix(name, lang.SpecJSONSuffix) {
			if filepath.Base(name) == name { // Those of modules count as read.
				paths = append(paths, filepath.Join(r.Folder.Dir, name))
			}
		}
	}
	slices.Sort(paths)
	return slices.DeleteFunc(slices.Compact(paths), func(path string) bool {
		_, err := os.Stat(path)
		return err != nil || specdir.IsCopyOfModule(path)
	})
}

// listOtherFiles returns the files of images and variables, which a follower may do without.
func (r *followerReview) listOtherFiles() (paths []string) {
	for _, image := range images.Files(r.Spec, r.Plan) {
		if images.IsLocal(&image) {
			paths = append(paths, filepath.FromSlash(image.Location))
		}
	}
	for _, v := range r.Inputs.Variables {
		if v.Automatic {
			paths = append(paths, filepath.Join(r.Folder.Dir, v.From))
		}
	}
	return paths
}

// reviewFiles warns of each file that a follower would lack, or else of its folder.
func (r *followerReview) reviewFiles(paths []string) {
	for _, path := range paths {
		if why := r.lacks[path]; why != "" && r.lacks[filepath.Dir(path)] == "" {
			name, _ := filepath.Rel(r.Folder.Dir, path)
			r.warn(wire.Message{Summary: fmt.Sprintf("the followed branch would lack %s, which %s",
				filepath.ToSlash(cmp.Or(name, path)), why)},
				"Commit it inside the repository. If it is a secret, give it in a variable instead.")
		}
	}
}

// reviewImages warns of the images that the plan is concerned with, and whose content a follower wouldn't get.
func (r *followerReview) reviewImages(uploads images.Uploads) {
	concerned, edited := images.Needed(r.Spec, r.Plan), map[spec.Address]bool{}
	for i := range r.Plan.Changes {
		ch := &r.Plan.Changes[i]
		a := spec.Address(ch.Address)
		concerned[a], edited[a] = true, edited[a] || ch.IsBlockEdit()
	}
	for _, m := range slices.Concat(r.Plan.Errors, r.Plan.Warnings) {
		concerned[spec.Address(m.Address)] = true
	}
	files := images.Files(r.Spec, r.Plan)
	for i := range files {
		image := &files[i]
		why := r.lacks[filepath.FromSlash(image.Location)]
		// Nothing tells what a watcher has on its machine.
		isUnknown := r.Session.Peer.Command != "server" && platform.Rooted(image.Wording())
		if why == "" || !concerned[image.Address] || isUnknown || uploads.IsFoundWithout(image, edited[image.Address]) {
			continue
		}
		advice := "A merge uploads nothing. Make the image's source a URL with a checksum."
		if r.Session.Peer.Command == "server" {
			advice += " Or, after the merge, run " + advise.Command("apply") + " in a checkout that has the file."
		}
		r.warn(wire.Message{
			Address: string(image.Address), Source: wire.Source{File: image.Source.File, Line: image.Source.Line},
			Summary: fmt.Sprintf("the followed branch would lack the file of %s: %s %s", image.Address,
				image.FileName(), why),
		}, advice)
		for k := range r.Plan.Warnings {
			if m := &r.Plan.Warnings[k]; m.Code == images.CodeUpload && m.Address == string(image.Address) {
				m.Summary = "only by hand: " + m.Summary
			}
		}
	}
}

// reviewVariables warns of values that aren't in git, unless the follower has had its own for them.
func (r *followerReview) reviewVariables(lineage []wire.Revision) {
	var given string
	if at := slices.IndexFunc(lineage, func(rev wire.Revision) bool {
		return cmp.Or(rev.Latest, rev.Provenance).OrNone().Branch != ""
	}); at >= 0 {
		given = "\n" + lineage[at].Provenance.OrNone().Variables
	}
	for _, v := range r.Inputs.Variables {
		env := lang.EnvPrefix + v.Variable
		switch {
		case v.From == "", v.Automatic && r.lacks[filepath.Join(r.Folder.Dir, v.From)] == "":
		case strings.Contains(given, "\n"+v.Variable+"\t"):
		default:
			r.warn(wire.Message{Summary: fmt.Sprintf("the followed branch would lack the value of var.%s, which is "+
				"from %s", v.Variable, render.WithoutAdvice(v.From))},
				fmt.Sprintf("Commit it in a *%s file. For a secret, make sure before the merge that the servers or "+
					"the watcher have %s in their environment.", lang.VarsSuffix, env))
		}
	}
}
