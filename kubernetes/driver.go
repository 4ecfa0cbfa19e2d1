package kubernetes

import (
	"highlander/internal/connect/driver"
	"highlander/internal/stores/storedriver"
)

func init() { driver.Register(driver.Kubernetes, storedriver.Func(Open)) }
