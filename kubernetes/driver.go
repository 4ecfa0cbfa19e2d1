package kubernetes

import (
	"highlander/internal/driver"
	"highlander/internal/driver/storedriver"
)

func init() { driver.Register(driver.Kubernetes, storedriver.Func(Open)) }
