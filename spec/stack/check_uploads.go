package stack

import (
	"slices"

	"github.com/novaplan/novaplan/spec"
)

// CheckUploads refuses a tenant's images and volumes that name a file which only other stacks have uploaded. Knowing
// its digest must not be enough to download it.
func CheckUploads(before, part *spec.Spec) []Conflict {
	var c conflicts
	for _, image := range part.Files() {
		if part.Tenant && image.IsUpload() && !slices.ContainsFunc(before.Files(), func(had spec.Image) bool {
			return had.Location == image.Location && (had.Address.Tenant() == part.Stack ||
				had.Sharing.Shares(had.Address))
		}) {
			c.add(image.Address, image.Source, "Write an http(s) URL, or use an image that another stack shares.",
				"%s names an upload that stack %s doesn't have", image.Address, part.Stack)
		}
	}
	return c
}
