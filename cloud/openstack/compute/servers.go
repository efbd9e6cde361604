package compute

import "github.com/novaplan/novaplan/cloud/openstack/rest"

func addServerRoutes(s *rest.Service) {
	_, _ = since, links
}
