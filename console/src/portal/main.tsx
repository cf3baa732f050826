import './portal.css'
import { createRoot } from 'react-dom/client'
import { catchFocus } from '../parts/catch-focus.ts'
import { checkLink, queries } from './api.ts'
import { takeTokens } from './token.ts'
import { Portal } from './portal.tsx'

catchFocus()
// an answer that is under way is about the earlier link
takeTokens(() => void queries.cancelQueries({ queryKey: ['session'] }).then(checkLink))
const root = document.getElementById('root')
if (root !== null) createRoot(root).render(<Portal />)
