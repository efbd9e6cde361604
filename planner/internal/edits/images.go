package edits

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/advise"
	"github.com/novaplan/novaplan/internal/phrase"
	"github.com/novaplan/novaplan/planner/internal/draft"
	"github.com/novaplan/novaplan/planner/internal/guard"
	"github.com/novaplan/novaplan/planner/internal/input"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/spec"
)

// Images warns about edited image properties that existing guests do not have yet, and explains when they take effect.
func Images(given *input.Given, out *draft.Draft) {
	if given.Desired.Base == nil || len(given.Options.Asks) > 0 {
		return
	}
	var users map[spec.Address][]spec.Address
	for i := range given.Spec.Images {
		image := &given.Spec.Images[i]
		was := given.Desired.Base.Index.Images[given.BaseAddress(image.Address)]
		if was == nil || was.Format == image.Format && maps.Equal(was.Properties, image.Properties) {
			continue
		}
		warnBootVolumesStay(given, out, was, image)
		if users == nil {
			users = instancesByImage(given)
		}
		of := warnOtherDisksStay(given, out, was, image, users[image.Address])
		if len(of) == 0 {
			continue
		}
		warnFormatEdited(out, was, image)
		by := map[spec.Reach][]string{}
		for _, name := range ChangedKeys(was.Properties, image.Properties) {
			by[spec.PropertyReach(name)] = append(by[spec.PropertyReach(name)], name)
		}
		for _, reach := range []spec.Reach{spec.ReachStart, spec.ReachNew, spec.ReachPlacement} {
			if names := strings.Join(by[reach], ", "); names != "" {
				advice := reachAdvice[reach]
				if reach == spec.ReachStart {
					advice += adviseRebootOfOne(given, of)
				}
				out.Warn(plan.Message{Code: plan.CodeProperties, Address: image.Address, Source: image.Source,
					Summary: fmt.Sprintf("%s: %s changed, and %s as it is: %s",
						image.Address, names, phrase.Count(len(of), "guest stays", "guests stay"),
						phrase.Addresses(of)),
					Detail: []string{advice}})
			}
		}
	}
}

// adviseRebootOfOne returns a further sentence that names the first guest which can be rebooted, or "".
func adviseRebootOfOne(given *input.Given, guests []spec.Address) string {
	for _, a := range guests {
		in, _ := given.State.Instances.Get(string(a))
		if guard.Objection(guard.Recorded(given, in), plan.Ask{Action: plan.AskReboot}) == "" {
			return " Once this is applied, " + advise.Command("reboot %s", a) + " restarts that one."
		}
	}
	return ""
}

// warnBootVolumesStay warns that edited properties don't reach the guests whose boot volumes an image has filled.
func warnBootVolumesStay(given *input.Given, out *draft.Draft, was, image *spec.Image) {
	var of []spec.Address
	for _, in := range given.State.Instances.All() {
		if in.IsVolumeBacked() && in.BootImage.Address == was.Address {
			of = append(of, in.Address)
		}
	}
	if len(of) > 0 && !maps.Equal(was.Properties, image.Properties) {
		out.Warn(plan.Message{Code: plan.CodeProperties, Address: image.Address, Source: image.Source,
			Summary: fmt.Sprintf("%s: its new properties don't reach %s", image.Address, phrase.Addresses(of)),
			Detail:  []string{"A boot volume keeps those that it was made with. Set properties in the instance's block."}})
	}
}

// warnOtherDisksStay warns that edited properties don't reach the guests that keep root disks of other content, and
// returns the remaining users of an image.
func warnOtherDisksStay(
	given *input.Given, out *draft.Draft, was, image *spec.Image, users []spec.Address,
) (reached []spec.Address) {
	var kept []spec.Address
	for _, a := range users {
		switch in, _ := given.State.Instances.Get(string(a)); {
		case !in.KeepsProperties || given.State.Compare(in, image) == state.SameImage:
			reached = append(reached, a)
		case !out.RebuildsOrRestores(a):
			kept = append(kept, a)
		}
	}
	if names := ChangedKeys(was.Properties, image.Properties); len(kept) > 0 && len(names) > 0 {
		out.Warn(plan.Message{Code: plan.CodeProperties, Address: image.Address, Source: image.Source,
			Summary: fmt.Sprintf("%s: the change of %s doesn't reach %s", image.Address, strings.Join(names, ", "),
				phrase.Addresses(kept)),
			Detail: []string{"A root disk of another version keeps its properties until it is rebuilt. " +
				"To change them, set properties in the instance's block."}})
	}
	return reached
}

func instancesByImage(given *input.Given) map[spec.Address][]spec.Address {
	users := map[spec.Address][]spec.Address{}
	for _, in := range given.State.Instances.All() {
		users[in.Image] = append(users[in.Image], in.Address)
	}
	return users
}

// warnFormatEdited warns if the format of an image was edited while its file stayed the same.
func warnFormatEdited(out *draft.Draft, was, image *spec.Image) {
	if was.Format == image.Format || was.Content() != image.Content() ||
		!spec.SameWording(was.Wording(), image.Wording()) {
		return
	}
	out.Warn(plan.Message{Code: plan.CodeProperties, Address: image.Address, Source: image.Source,
		Summary: fmt.Sprintf("%s: format changed from %s to %s, but its file didn't",
			image.Address, was.Format, image.Format),
		Detail: []string{"format describes the file, and doesn't convert it. Existing guests keep their disks; " +
			"real hosts get no image whose format is wrong."}})
}

// reachAdvice explains when an edited property takes effect.
var reachAdvice = map[spec.Reach]string{
	spec.ReachStart: "A guest gets it at its next start.",
	spec.ReachNew: "An instance keeps the machine type that it was created with, also when it is rebuilt. " +
		"New ones get the new values. For a TPM, set hw_tpm_version in the instance's own properties.",
	spec.ReachPlacement: "It counts when a host is chosen for them again.",
}

// ChangedKeys returns the keys whose values differ, sorted.
func ChangedKeys(a, b map[string]string) []string {
	var keys []string
	for k, v := range a {
		if now, ok := b[k]; !ok || now != v {
			keys = append(keys, k)
		}
	}
	for k := range b {
		if _, ok := a[k]; !ok {
			keys = append(keys, k)
		}
	}
	slices.Sort(keys)
	return keys
}
