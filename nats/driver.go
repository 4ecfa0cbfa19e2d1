package nats

import (
	"highlander/internal/connect/driver"
	"highlander/internal/stores/storedriver"
)

func init() { driver.Register(driver.NATS, storedriver.Func(Open)) }
