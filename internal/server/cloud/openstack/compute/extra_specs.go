package compute

import (
	"github.com/novaplan/novaplan/internal/server/cloud"
	"github.com/novaplan/novaplan/internal/server/cloud/openstack/rest"
)

func addExtraSpecRoutes(s *rest.Service) {
	const path = " /v2.1/flavors/{id}/os-extra_specs"
	s.Handle("GET"+path, listExtraSpecs)
	s.Handle("POST"+path, addExtraSpecs)
	s.Handle("GET"+path+"/{key}", showExtraSpec)
	s.Handle("PUT"+path+"/{key}", setExtraSpec)
	s.Handle("DELETE"+path+"/{key}", deleteExtraSpec)
}

func listExtraSpecs(r *rest.Request) error {
	f, err := r.View.Flavor(r.PathValue("id"))
	if err != nil {
		return err
	}
	return r.OK(rest.Object{"extra_specs": textObject(f.Block.ExtraSpecs)})
}

func showExtraSpec(r *rest.Request) error {
	f, err := r.View.Flavor(r.PathValue("id"))
	if err != nil {
		return err
	}
	value, ok := f.Block.ExtraSpecs[r.PathValue("key")]
	if !ok {
		return missingExtraSpec(r)
	}
	return r.OK(rest.Object{r.PathValue("key"): value})
}

func missingExtraSpec(r *rest.Request) error {
	return cloud.Errorf(cloud.NotFound, "Flavor %s has no extra specs with key %.255s.", r.PathValue("id"),
		r.PathValue("key"))
}

func addExtraSpecs(r *rest.Request) error {
	var body struct {
		Specs map[string]rest.Text `json:"extra_specs"`
	}
	if err := r.Decode(&body); err != nil {
		return err
	}
	if body.Specs == nil {
		return rest.Required("extra_specs")
	}
	return mergeExtraSpecs(r, body.Specs, body)
}

func setExtraSpec(r *rest.Request) error {
	var body map[string]rest.Text
	if err := r.Decode(&body); err != nil {
		return err
	}
	if _, ok := body[r.PathValue("key")]; !ok || len(body) != 1 {
		return cloud.Errorf(cloud.Invalid, "Request body and URI mismatch")
	}
	return mergeExtraSpecs(r, body, body)
}

func mergeExtraSpecs(r *rest.Request, given map[string]rest.Text, answer any) error {
	err := r.View.EditExtraSpecs(r.Context(), r.PathValue("id"), func(specs map[string]string) error {
		for key, value := range given {
			specs[key] = string(value)
		}
		return nil
	})
	if err != nil {
		return err
	}
	return r.OK(answer)
}

func deleteExtraSpec(r *rest.Request) error {
	err := r.View.EditExtraSpecs(r.Context(), r.PathValue("id"), func(specs map[string]string) error {
		if _, ok := specs[r.PathValue("key")]; !ok {
			return missingExtraSpec(r)
		}
		delete(specs, r.PathValue("key"))
		return nil
	})
	if err != nil {
		return err
	}
	return r.OK(nil)
}
