package nats

import (
	"highlander/internal/driver"
	"highlander/internal/driver/storedriver"
)

func init() { driver.Register(driver.NATS, storedriver.Func(Open)) }
