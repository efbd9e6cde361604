package compute

import (
	"cmp"
	"encoding/json"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"github.com/novaplan/novaplan/internal/server/cloud"
	"github.com/novaplan/novaplan/internal/server/cloud/openstack/rest"
	"github.com/novaplan/novaplan/spec"
)

type flavorItem = cloud.Item[spec.Flavor]

func addFlavorRoutes(s *rest.Service) {
	s.Handle("GET /v2.1/flavors", func(r *rest.Request) error { return listFlavors(r, briefFlavor) })
	s.Handle("GET /v2.1/flavors/detail", func(r *rest.Request) error { return listFlavors(r, detailedFlavor) })
	s.Handle("GET /v2.1/flavors/{id}", showFlavor)
	s.Handle("POST /v2.1/flavors", createFlavor)
	s.Handle("PUT /v2.1/flavors/{id}", since(55, updateFlavor))
	s.Handle("DELETE /v2.1/flavors/{id}", func(r *rest.Request) error {
		if err := r.View.DeleteFlavor(r.Context(), r.PathValue("id")); err != nil {
			return err
		}
		return r.Reply(http.StatusAccepted, nil)
	})
	s.Handle("GET /v2.1/flavors/{id}/os-flavor-access", showFlavorAccess)
	s.Handle("POST /v2.1/flavors/{id}/action", changeFlavorAccess)
	addExtraSpecRoutes(s)
}

func briefFlavor(r *rest.Request, f flavorItem) rest.Object {
	o := rest.Object{"id": f.ID, "name": f.Name, "links": links(r, "flavors", url.PathEscape(f.ID))}
	if r.Version >= 55 {
		o["description"] = rest.OrNull(f.Attribute(cloud.AttrDescription))
	}
	return o
}

func detailedFlavor(r *rest.Request, f flavorItem) rest.Object {
	o, b := briefFlavor(r, f), f.Block
	o["vcpus"], o["ram"], o["swap"] = b.VCPUs, b.RAM, b.Swap
	o["disk"], o["OS-FLV-EXT-DATA:ephemeral"] = wholeGiB(int64(b.Disk)), wholeGiB(int64(b.Ephemeral))
	o["OS-FLV-DISABLED:disabled"], o["os-flavor-access:is_public"] = false, f.Shared
	o["rxtx_factor"] = json.Number(cmp.Or(f.Attribute(cloud.AttrRxTx), "1.0"))
	if b.Swap == 0 && r.Version < 75 {
		o["swap"] = ""
	}
	if r.Version >= 61 {
		o["extra_specs"] = textObject(b.ExtraSpecs)
	}
	return o
}

// wholeGiB converts MiB, rounding up: a disk of 0 would mean "as large as the image".
func wholeGiB(mib int64) int64 { return (mib + 1023) >> 10 }

// textObject returns a map that is written as {} if it is empty.
func textObject(m map[string]string) rest.Object {
	o := make(rest.Object, len(m))
	for key, value := range m {
		o[key] = value
	}
	return o
}

// flavorOrders are the values of sort_key.
var flavorOrders = map[string]func(a, b flavorItem) int{
	"flavorid":     func(a, b flavorItem) int { return cmp.Compare(a.ID, b.ID) },
	"id":           func(a, b flavorItem) int { return a.Created.Compare(b.Created) },
	"created_at":   func(a, b flavorItem) int { return a.Created.Compare(b.Created) },
	"updated_at":   func(a, b flavorItem) int { return a.Updated.Compare(b.Updated) },
	"name":         func(a, b flavorItem) int { return cmp.Compare(a.Name, b.Name) },
	"vcpus":        func(a, b flavorItem) int { return cmp.Compare(a.Block.VCPUs, b.Block.VCPUs) },
	"memory_mb":    func(a, b flavorItem) int { return cmp.Compare(a.Block.RAM, b.Block.RAM) },
	"root_gb":      func(a, b flavorItem) int { return cmp.Compare(a.Block.Disk, b.Block.Disk) },
	"ephemeral_gb": func(a, b flavorItem) int { return cmp.Compare(a.Block.Ephemeral, b.Block.Ephemeral) },
	"swap":         func(a, b flavorItem) int { return cmp.Compare(a.Block.Swap, b.Block.Swap) },
}

func listFlavors(r *rest.Request, show func(*rest.Request, flavorItem) rest.Object) error {
	query := r.URL.Query()
	all, err := flavorsByVisibility(r)
	minRAM, ramErr := queryCount(r, "minRam")
	minDisk, diskErr := queryCount(r, "minDisk")
	if err := cmp.Or(err, ramErr, diskErr); err != nil {
		return err
	}
	all = slices.DeleteFunc(all, func(f flavorItem) bool {
		return int(f.Block.RAM) < minRAM || int(wholeGiB(int64(f.Block.Disk))) < minDisk
	})
	order := flavorOrders[cmp.Or(query.Get("sort_key"), "flavorid")]
	direction := cmp.Or(query.Get("sort_dir"), "asc")
	if order == nil || direction != "asc" && direction != "desc" {
		return cloud.Errorf(cloud.Invalid, "Flavors can't be sorted by %.40q, %.40q.", query.Get("sort_key"), direction)
	}
	slices.SortFunc(all, func(a, b flavorItem) int { return cmp.Or(order(a, b), cmp.Compare(a.ID, b.ID)) })
	if direction == "desc" {
		slices.Reverse(all)
	}
	return rest.List(r, "flavors", all, func(f flavorItem) string { return f.ID },
		func(f flavorItem) rest.Object { return show(r, f) })
}

// flavorsByVisibility applies is_public. As in Nova it counts only for admins, and true includes the private
// flavors that the project has been given access to, or has in its folder.
func flavorsByVisibility(r *rest.Request) (cloud.Items[spec.Flavor], error) {
	text := strings.ToLower(r.URL.Query().Get("is_public"))
	switch {
	case !r.View.IsAdmin():
		return r.View.Flavors(), nil
	case slices.Contains([]string{"", "1", "t", "true", "on", "y", "yes"}, text):
		project := r.View.ProjectID(r.View.Tenant)
		return slices.DeleteFunc(r.View.Flavors(), func(f flavorItem) bool {
			return !f.Shared && f.Object != nil && !slices.Contains(cloud.FlavorAccess(f), project)
		}), nil
	case text == "none":
		return r.View.AllFlavors(), nil
	case !r.Flag("is_public"):
		return slices.DeleteFunc(r.View.AllFlavors(), func(f flavorItem) bool { return f.Shared }), nil
	}
	return nil, cloud.Errorf(cloud.Invalid, "Invalid is_public filter [%.40s]", text)
}

// queryCount returns a parameter of the query that is a number from 0, or 0 if it is absent.
func queryCount(r *rest.Request, name string) (int, error) {
	text := cmp.Or(r.URL.Query().Get(name), "0")
	n, err := strconv.Atoi(text)
	if err != nil || n < 0 {
		return 0, cloud.Errorf(cloud.Invalid, "Invalid %s filter [%.40s]", name, text)
	}
	return n, nil
}

func showFlavor(r *rest.Request) error {
	f, err := r.View.Flavor(r.PathValue("id"))
	if err != nil {
		return err
	}
	return r.OK(rest.Object{"flavor": detailedFlavor(r, f)})
}

// flavorRequest is the body of a new flavor.
type flavorRequest struct {
	ID          rest.Text     `json:"id"`
	Name        string        `json:"name"`
	VCPUs       rest.Int      `json:"vcpus"`
	RAM         rest.Int      `json:"ram"`
	Disk        *rest.Int     `json:"disk"`
	Ephemeral   rest.Int      `json:"OS-FLV-EXT-DATA:ephemeral"`
	Swap        rest.Int      `json:"swap"`
	RxTx        rest.Text     `json:"rxtx_factor"`
	Public      *rest.Bool    `json:"os-flavor-access:is_public"`
	Description rest.Optional `json:"description"`
}

func createFlavor(r *rest.Request) error {
	var body struct{ Flavor flavorRequest }
	if err := cmp.Or(r.View.RequireAdmin("create a flavor"), r.Decode(&body)); err != nil {
		return err
	}
	in, attributes := &body.Flavor, map[string]string{}
	if in.Disk == nil {
		return rest.Required("disk")
	}
	if text := in.Description.Value; text != nil && r.Version < 55 {
		return requireVersion(r, "description", 55, true)
	} else if text != nil && *text != "" {
		attributes[cloud.AttrDescription] = *text
	}
	factor, err := strconv.ParseFloat(string(cmp.Or(in.RxTx, "1")), 32)
	if err != nil || !(factor > 0 && factor < 1e38) {
		return cloud.Errorf(cloud.Invalid, "Invalid input for field/attribute rxtx_factor: it is a number above 0.")
	} else if factor != 1 {
		attributes[cloud.AttrRxTx] = strconv.FormatFloat(factor, 'f', -1, 32)
	}
	f, err := r.View.CreateFlavor(r.Context(), cloud.NewFlavor{
		ID: string(in.ID), Public: in.Public == nil || bool(*in.Public), Attributes: attributes,
		Block: spec.Flavor{
			Name: in.Name, VCPUs: int(in.VCPUs), RAM: spec.MiB(in.RAM), Swap: spec.MiB(in.Swap),
			Disk: spec.MiB(*in.Disk) << 10, Ephemeral: spec.MiB(in.Ephemeral) << 10,
		},
	})
	if err != nil {
		return err
	}
	return r.OK(rest.Object{"flavor": detailedFlavor(r, f)})
}

func updateFlavor(r *rest.Request) error {
	var body struct {
		Flavor struct{ Description rest.Optional }
	}
	if err := r.Decode(&body); err != nil {
		return err
	}
	if body.Flavor.Description.Value == nil {
		return rest.Required("description")
	}
	if err := r.View.DescribeFlavor(r.Context(), r.PathValue("id"), *body.Flavor.Description.Value); err != nil {
		return err
	}
	return showFlavor(r)
}

func showFlavorAccess(r *rest.Request) error {
	f, err := r.View.Flavor(r.PathValue("id"))
	if err := cmp.Or(r.View.RequireAdmin("list who may use a flavor"), err); err != nil {
		return err
	}
	if f.Shared {
		return cloud.Errorf(cloud.NotFound, "Access list not available for public flavors.")
	}
	return r.OK(rest.Object{"flavor_access": rest.Map(cloud.FlavorAccess(f), func(project string) rest.Object {
		return rest.Object{"flavor_id": f.ID, "tenant_id": project}
	})})
}

func changeFlavorAccess(r *rest.Request) error {
	var body struct{ AddTenantAccess, RemoveTenantAccess *struct{ Tenant string } }
	if err := r.Decode(&body); err != nil {
		return err
	}
	add := body.AddTenantAccess != nil
	if add == (body.RemoveTenantAccess != nil) {
		return cloud.Errorf(cloud.Invalid, "The action is either addTenantAccess or removeTenantAccess.")
	}
	project := cmp.Or(body.AddTenantAccess, body.RemoveTenantAccess).Tenant
	if project == "" {
		return rest.Required("tenant")
	}
	if err := r.View.SetFlavorAccess(r.Context(), r.PathValue("id"), project, add); err != nil {
		return err
	}
	return showFlavorAccess(r)
}
