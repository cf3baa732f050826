import { createElement, Suspense } from 'react'
import { Orders } from '../../lib/ways.js'

export default function Page() {
  return createElement(Suspense, null, createElement(Orders))
}
